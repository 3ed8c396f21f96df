//! `rest-crud`: reading and writing resources over REST.

#[test]
fn rest_crud_cases_hold() {
    crate::rest::run("rest-crud");
}
