//! Who is admitted, and who gives way.

use super::*;
use crate::Budget;

fn counts(gate: &Gate) -> (usize, usize) {
    let connections = lock(&gate.0.connections);
    (connections.authenticated, connections.unauthenticated.count())
}

#[test]
fn authenticated_clients_fill_the_server_and_strangers_do_not() {
    let gate = Gate::new("test", GateLimits { connections: 3, unauthenticated: 2, ..GateLimits::default() });
    let admit = |last: u8| gate.admit((), [10, 0, 0, last].into());
    let proxies: Vec<_> = (0..2).map(|_| admit(1).unwrap()).collect();
    proxies.iter().for_each(|proxy| proxy.client().authenticated());
    let strangers: Vec<_> = (0..9).map(|_| admit(2).unwrap()).collect();
    assert_eq!(counts(&gate), (2, 1));
    strangers[0].client().authenticated();
    assert_eq!(counts(&gate), (2, 1), "too late: its connection is being closed");
    strangers[8].client().authenticated();
    assert!(admit(3).is_none(), "only authenticated clients are left");
    drop(strangers);
    assert_eq!(counts(&gate), (2, 0));
    assert!(admit(3).is_some());
}

#[test]
fn one_address_may_have_a_limit_of_its_own() {
    let gate = Gate::new("test", GateLimits { unauthenticated_by_address: 2, ..GateLimits::default() });
    let open: Vec<_> = [1, 2, 2, 2].map(|last| gate.admit((), [10, 0, 0, last].into()).unwrap()).into();
    assert_eq!(counts(&gate), (0, 3));
    drop(open);
    assert_eq!(counts(&gate), (0, 0));
}

#[tokio::test(start_paused = true)]
async fn first_messages_have_a_time_and_a_number() {
    let gate = Gate::new("test", GateLimits { messages: 1, ..GateLimits::default() });
    let stream = gate.admit((), [10, 0, 0, 1].into()).unwrap();
    let client = stream.client();
    let silent = std::future::pending::<()>;
    assert_eq!(client.first_message(silent()).await, Err(Unauthenticated::Late(Duration::from_secs(30))));
    assert_eq!(client.first_message(async { 1 }).await, Ok(1));
    let (first, second) = tokio::join!(client.first_message(silent()), client.first_message(async { 2 }));
    assert_eq!((first, second), (Err(Unauthenticated::Displaced), Ok(2)));
}

#[test]
fn a_connection_is_authenticated_as_long_as_one_of_its_streams() {
    let gate = Gate::new("test", GateLimits { connections: 1, ..GateLimits::default() });
    let admit = || gate.admit((), [10, 0, 0, 1].into());
    let idle = admit().unwrap();
    let (first, second) =
        (idle.client().authenticated_stream(Budget::default()), idle.client().authenticated_stream(Budget::default()));
    drop(first);
    assert!(admit().is_none());
    drop(second);
    let next = admit().unwrap();
    assert!(idle.client().0.end.is_cancelled());
    let outlives = next.client().authenticated_stream(Budget::default());
    drop((idle, next, outlives));
    assert_eq!(counts(&gate), (0, 0));
}

#[tokio::test]
async fn a_stranger_sends_few_requests_on_one_connection() {
    let client = Client::default();
    for is_closed in [false, false, true] {
        client.limit_requests(2);
        assert_eq!(client.0.end.is_cancelled(), is_closed);
    }
}

#[test]
fn users_and_tokens_keep_limited_memory_apart_from_strangers() {
    let gate = Gate::new("test", GateLimits::default());
    let client = |user: Option<&str>| {
        let client = gate.client([10, 0, 0, 1].into()).unwrap();
        if let Some(name) = user {
            client.identify(Requester::User(name.into()));
        }
        let reservation = client.reserve(1 << 20);
        (client, reservation)
    };
    let (stranger, honest) = (client(None), client(Some("john")));
    let greedy: Vec<_> = (0..100).map(|_| client(Some("evil"))).collect();
    greedy.iter().for_each(|(_, reservation)| reservation.grow(7 << 20));
    assert!(greedy.iter().filter(|(client, _)| !client.0.end.is_cancelled()).count() <= 8);
    assert!(!stranger.0.0.end.is_cancelled() && !honest.0.0.end.is_cancelled());
}
