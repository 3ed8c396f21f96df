//! What anonymous clients send.

use serde_json::{Value, json};
use webhooks::Webhook;

use crate::cluster::Objects;
use crate::serving::Serving;

#[tokio::test]
async fn what_is_no_review_is_refused_with_the_reason() {
    let serving = Serving::start(Objects::installed()).await;
    let url = format!("{}{}", serving.url, Webhook::Validator.path());
    let of = |version: &str, request: Value| {
        json!({"apiVersion": version, "kind": "AdmissionReview", "request": request}).to_string()
    };
    for (body, status, reason) in [
        (String::new(), 400, "the review is no JSON"),
        ("[".repeat(100_000), 400, "recursion limit exceeded"),
        (of("admission.k8s.io/v1beta1", json!({})), 400, "expected an AdmissionReview of admission.k8s.io/v1, got"),
        (of("admission.k8s.io/v1", Value::Null), 400, "request: expected an object"),
        (of("admission.k8s.io/v1", json!({"operation": "BURN"})), 400, "unknown variant `BURN`"),
        (of("admission.k8s.io/v1", json!({"object": [{}, {}]})), 400, "request.object: expected an object"),
        (format!("[{}0]", r#"{"":0},"#.repeat(30_000)), 413, "too many fields and items"),
        (json!(r#"{"":0},"#.repeat(30_000)).to_string(), 400, "expected an AdmissionReview"),
        (" ".repeat(8 << 20), 413, "longer than"),
    ] {
        let answer = serving.client.post(&url).body(body).send().await.unwrap();
        assert_eq!(answer.status(), status);
        let text = answer.text().await.unwrap();
        assert!(text.contains(reason), "{text}");
    }
    assert_eq!(serving.client.get(&url).send().await.unwrap().status(), 405);
    assert_eq!(serving.client.post(&serving.url).send().await.unwrap().status(), 404);
    serving.stop().await;
}

#[tokio::test]
async fn webhooks_do_not_speak_http_2() {
    let serving = Serving::start(Objects::installed()).await;
    assert_eq!(serving.client.get(&serving.url).send().await.unwrap().version(), reqwest::Version::HTTP_11);
    serving.stop().await;
}
