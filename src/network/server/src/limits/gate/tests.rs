//! Admission and eviction.

use super::*;

fn counts(gate: &Gate) -> (usize, usize) {
    let connections = lock(&gate.0.connections);
    (connections.authenticated, connections.anonymous.total())
}

#[test]
fn authenticated_clients_fill_the_server_and_anonymous_ones_do_not() {
    let gate = Gate::new("test", GateLimits { connections: 3, anonymous: 2, ..GateLimits::default() });
    let admit = |last: u8| gate.admit((), [10, 0, 0, last].into());
    let proxies: Vec<_> = (0..2).map(|_| admit(1).unwrap()).collect();
    proxies.iter().for_each(|proxy| proxy.client().authenticated());
    let anonymous: Vec<_> = (0..9).map(|_| admit(2).unwrap()).collect();
    assert_eq!(counts(&gate), (2, 1));
    anonymous[0].client().authenticated();
    assert_eq!(counts(&gate), (2, 1), "too late: its connection is being closed");
    anonymous[8].client().authenticated();
    assert!(admit(3).is_none(), "only authenticated clients are left");
    drop(anonymous);
    assert_eq!(counts(&gate), (2, 0));
    assert!(admit(3).is_some());
}

#[test]
fn one_address_may_have_a_limit_of_its_own() {
    let gate = Gate::new("test", GateLimits { anonymous_by_address: 2, ..GateLimits::default() });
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
    assert_eq!(client.first_message(silent()).await, Err(FirstMessageError::Timeout(Duration::from_secs(30))));
    assert_eq!(client.first_message(async { 1 }).await, Ok(1));
    let (first, second) = tokio::join!(client.first_message(silent()), client.first_message(async { 2 }));
    assert_eq!((first, second), (Err(FirstMessageError::Evicted), Ok(2)));
}

#[test]
fn a_connection_is_authenticated_as_long_as_one_of_its_streams() {
    let gate = Gate::new("test", GateLimits { connections: 1, ..GateLimits::default() });
    let admit = || gate.admit((), [10, 0, 0, 1].into());
    let idle = admit().unwrap();
    let first = idle.client().authenticated_stream();
    let second = idle.client().authenticated_stream();
    drop(first);
    assert!(admit().is_none());
    drop(second);
    let next = admit().unwrap();
    assert!(idle.client().is_closed());
    let outlives = next.client().authenticated_stream();
    drop((idle, next, outlives));
    assert_eq!(counts(&gate), (0, 0));
}

#[tokio::test]
async fn an_anonymous_client_sends_few_requests_on_one_connection() {
    let client = Client::default();
    for is_closed in [false, false, true] {
        client.limit_requests(2);
        assert_eq!(client.is_closed(), is_closed);
    }
}

#[test]
fn only_anonymous_clients_are_evicted_for_their_buffers() {
    let gate = Gate::new("test", GateLimits::default());
    let client = |last| gate.client([10, 0, 0, last].into()).unwrap();
    let user = client(1);
    let other_address = client(2);
    user.count_received(1 << 20);
    user.authenticated();
    let _responses = (user.reserve(100 << 20), other_address.reserve(1 << 20));
    let flood: Vec<_> = (0..20).map(|_| client(1)).map(|client| (client.reserve(10 << 20), client)).collect();
    assert_eq!(flood.iter().filter(|(_, client)| !client.is_closed()).count(), 6);
    assert!(!user.is_closed() && !other_address.is_closed());
}
