//! Tests with a name server that answers only when it is told to.

use std::sync::mpsc::{SyncSender, sync_channel};

use super::*;

const HOST: &str = "node.example";
/// A timeout that expires only if a test fails.
const LONG: Duration = Duration::from_secs(60);

type Answers = SyncSender<io::Result<Vec<SocketAddr>>>;

/// Each lookup takes one answer.
fn scripted() -> (Resolver, Answers) {
    let (answers, next) = sync_channel(8);
    let next = Mutex::new(next);
    (Resolver::new(move |_host| next.lock().recv().unwrap_or(Ok(Vec::new()))), answers)
}

fn at(last: u8, port: u16) -> Vec<SocketAddr> {
    vec![SocketAddr::from(([192, 0, 2, last], port))]
}

/// Makes the lookups of [`HOST`] look older.
fn age(resolver: &Resolver, by: Duration) {
    resolver.entry(HOST).send_modify(|name| {
        (name.running_since, name.ended) =
            (name.running_since.map(|began| began - by), name.ended.map(|ended| ended - by));
    });
}

async fn answer(resolver: &Resolver, answers: &Answers, found: io::Result<Vec<SocketAddr>>) {
    answers.send(found).unwrap();
    resolver.entry(HOST).subscribe().wait_for(|name| name.running_since.is_none()).await.unwrap();
}

#[tokio::test]
async fn a_lookup_outlives_callers_that_give_up_and_is_shared_by_them() {
    let (resolver, answers) = scripted();
    for _ in 0..3 {
        let error = resolver.resolve(HOST, Duration::ZERO).await.unwrap_err();
        assert_eq!(error.kind(), io::ErrorKind::TimedOut);
        assert_eq!(error.to_string(), "cannot resolve node.example: the lookup timed out");
    }
    assert_eq!(resolver.entry(HOST).sender_count(), 3, "the table, this test and one thread");
    age(&resolver, SLOW_LOOKUP);
    assert_eq!(resolver.problem(HOST), Some(Problem::Slow));
    answer(&resolver, &answers, Ok(at(1, 0))).await;
    assert_eq!(resolver.resolve_address("node.example:8090", Duration::ZERO).await.unwrap(), at(1, 8090));
    assert_eq!(resolver.problem(HOST), Some(Problem::Slow));
}

#[tokio::test]
async fn the_last_address_is_used_while_lookups_hang_or_fail_and_until_a_new_one_works() {
    let (resolver, answers) = scripted();
    resolver.remember(HOST, &[at(1, 0)[0].ip()]);
    assert_eq!(resolver.resolve(HOST, LONG).await.unwrap(), at(1, 0));
    answer(&resolver, &answers, Err(io::Error::other("no such name"))).await;
    assert_eq!(resolver.problem(HOST), Some(Problem::Failed("no such name".to_owned())));
    assert_eq!(resolver.resolve(HOST, LONG).await.unwrap(), at(1, 0));

    age(&resolver, LOOKUP_PAUSE);
    resolver.refresh(HOST);
    answer(&resolver, &answers, Ok(at(2, 0))).await;
    assert!(!matches!(resolver.problem(HOST), Some(Problem::Failed(_))));
    resolver.remember(HOST, &[at(1, 0)[0].ip()]);
    assert_eq!(resolver.resolve(HOST, LONG).await.unwrap(), [at(2, 0), at(1, 0)].concat());
    resolver.confirm(HOST, at(2, 8090)[0]);
    assert_eq!(resolver.resolve(HOST, LONG).await.unwrap(), at(2, 0));
}

fn with_three_addresses() -> Resolver {
    Resolver::new(|_host| Ok([at(1, 0), at(2, 0), at(3, 0)].concat()))
}

#[tokio::test]
async fn a_handshake_gets_past_addresses_that_hang_or_fail_and_the_winner_is_tried_first() {
    let resolver = with_three_addresses();
    let handshake = |address| async move {
        if address == at(1, 8090)[0] {
            std::future::pending::<()>().await;
        }
        if address == at(2, 8090)[0] { Err(io::Error::other("wrong certificate")) } else { Ok(address) }
    };

    assert_eq!(resolver.connect("node.example:8090", Duration::MAX, handshake).await.unwrap(), at(3, 8090)[0]);
    assert_eq!(resolver.known(HOST), [3, 1, 2].map(|last| at(last, 0)[0].ip()));
}

#[tokio::test]
async fn a_failed_connection_names_every_address() {
    let refuse = |_address| async { Err::<(), _>(io::Error::other("refused")) };
    let error = with_three_addresses().connect("node.example:1", LONG, refuse).await.unwrap_err();
    assert_eq!(error.to_string(), "192.0.2.1:1: refused; 192.0.2.2:1: refused; 192.0.2.3:1: refused");
}

#[tokio::test]
async fn demoting_the_first_address_gives_each_one_a_turn() {
    let resolver = with_three_addresses();
    for expected in [1, 2, 3, 1, 2] {
        let first = resolver.resolve(HOST, LONG).await.unwrap()[0];
        assert_eq!(first, at(expected, 0)[0]);
        // Two concurrent requests that fail must not skip an address.
        resolver.demote(HOST, first.ip());
        resolver.demote(HOST, first.ip());
    }
}

#[tokio::test]
async fn an_error_names_the_host() {
    let (resolver, answers) = scripted();
    answers.send(Err(io::Error::other("failed to lookup address information: Name or service not known"))).unwrap();
    let error = resolver.resolve(HOST, LONG).await.unwrap_err();
    assert_eq!(error.to_string(), "cannot resolve node.example: Name or service not known");
}

#[tokio::test]
async fn ip_addresses_need_no_lookup() {
    let (resolver, _answers) = scripted();
    for address in ["192.0.2.1:8090", "[2001:db8::1]:8090"] {
        assert_eq!(resolver.resolve_address(address, Duration::ZERO).await.unwrap(), [address.parse().unwrap()]);
        assert_eq!(host_name(address), None);
    }
    for address in ["", HOST, "node.example:", "node.example:65536"] {
        assert_eq!(resolver.resolve_address(address, LONG).await.unwrap_err().kind(), io::ErrorKind::InvalidInput);
    }
    assert_eq!(host_name("node.example:8090"), Some(HOST));
    assert!(resolver.names.lock().is_empty());
}

#[test]
fn the_number_of_names_is_limited() {
    let (resolver, _answers) = scripted();
    resolver.refresh(HOST);
    (0..MAX_NAMES + 2).for_each(|number| resolver.remember(&format!("n{number}"), &[]));
    let names = resolver.names.lock();
    assert!(names.len() == MAX_NAMES && names.contains_key(HOST));
}

#[test]
fn a_new_address_that_failed_at_first_gets_another_turn() {
    let [old, new] = [1, 2].map(|last| at(last, 0)[0]);
    let mut name = HostEntry {
        addresses: vec![new],
        confirmed: Some(old),
        demoted: vec![(new.ip(), Instant::now())],
        ..HostEntry::default()
    };
    assert_eq!(name.candidates(), [old, new]);
    name.demoted[0].1 -= DEMOTION_TIME;
    assert_eq!(name.candidates(), [new, old]);
}
