//! Turns and places of connections, over real sockets.

use std::future::poll_fn;
use std::net::SocketAddr;
use std::pin::Pin;
use std::task::Poll;

use futures_util::FutureExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWrite as _, AsyncWriteExt as _};

use super::*;

type Arriving = BoxStream<'static, io::Result<Accepted>>;

async fn listen(max: usize, turns: usize) -> (SocketAddr, Arriving) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    (address, Incoming::callers(listener, max, turns).into_stream())
}

/// Both ends of a connection: the peer's, and the one that takes turns.
async fn connect(address: SocketAddr, arriving: &mut Arriving) -> (TcpStream, Accepted) {
    let peer = TcpStream::connect(address).await.unwrap();
    (peer, arriving.next().await.unwrap().unwrap())
}

/// Longest wait for an expected event.
const PATIENCE: Duration = Duration::from_secs(30);

async fn reads(connection: &mut Accepted, expected: u8) {
    let mut byte = [0];
    let read = connection.read_exact(&mut byte);
    tokio::time::timeout(PATIENCE, read).await.expect("it gets its turn").unwrap();
    assert_eq!(byte, [expected]);
}

/// Waits until `connection` has bytes to read, and checks that it does not get a turn.
async fn waits_for_a_turn(connection: &mut Accepted) {
    let Accepted::Caller(caller) = connection else { panic!("it takes turns") };
    poll_fn(|cx| caller.poll_readable(cx)).await.unwrap();
    let mut byte = [0];
    assert!(connection.read(&mut byte).now_or_never().is_none(), "it reads out of turn");
}

/// Writes until the peer takes no more.
async fn stall(connection: &mut Accepted) {
    let mut is_stalled = false;
    while !is_stalled {
        let write = poll_fn(|cx| {
            let written = Pin::new(&mut *connection).poll_write(cx, &[0; 64 * 1024]);
            Poll::Ready(written.is_pending())
        });
        is_stalled = write.await;
    }
}

#[belfry_limit::test]
async fn turn_2_who_is_not_listened_to_gives_way() {
    let (address, mut arriving) = listen(16, 1).await;
    let (mut one, mut deaf) = connect(address, &mut arriving).await;
    let (mut two, mut next) = connect(address, &mut arriving).await;
    one.write_all(b"1").await.unwrap();
    two.write_all(b"2").await.unwrap();
    reads(&mut deaf, b'1').await;
    waits_for_a_turn(&mut next).await;
    stall(&mut deaf).await;
    reads(&mut next, b'2').await;
    // A stalled connection also loses the turn that it was waiting for.
    one.write_all(b"1").await.unwrap();
    waits_for_a_turn(&mut deaf).await;
    stall(&mut deaf).await;
    let mut byte = [0];
    assert!(next.read(&mut byte).now_or_never().is_none(), "there is nothing to read: its turn ends");
    two.write_all(b"3").await.unwrap();
    reads(&mut next, b'3').await;
}

#[belfry_limit::test]
async fn turn_1_executors_need_no_turn_and_keep_none() {
    let (address, mut arriving) = listen(16, 1).await;
    let (mut one, mut first) = connect(address, &mut arriving).await;
    let (mut two, mut executor) = connect(address, &mut arriving).await;
    let (mut three, mut last) = connect(address, &mut arriving).await;
    for (peer, byte) in [(&mut one, b"1"), (&mut two, b"2"), (&mut three, b"3")] {
        peer.write_all(byte).await.unwrap();
    }
    reads(&mut first, b'1').await;
    waits_for_a_turn(&mut executor).await;
    waits_for_a_turn(&mut last).await;
    // The connection is waiting for a turn when its first request shows that it is an executor's.
    let session = executor.info(Peer::Plain).begin(true);
    reads(&mut executor, b'2').await;
    drop(first);
    reads(&mut last, b'3').await;
    drop(session);
}

#[belfry_limit::test]
async fn conn_2_who_comes_takes_the_place_of_who_has_been_idle_for_longest() {
    let (address, mut arriving) = listen(2, 4).await;
    let (_one, busy) = connect(address, &mut arriving).await;
    busy.info(Peer::Plain).belongs_to(&Party::Anybody);
    let call = busy.info(Peer::Plain).begin(false);
    let (mut two, mut idle) = connect(address, &mut arriving).await;
    let three = TcpStream::connect(address).await.unwrap();
    // The code that serves `idle` finds that it has ended.
    let served = async {
        let mut byte = [0];
        assert_eq!(idle.read(&mut byte).await.unwrap(), 0);
        drop(idle);
    };
    let ((), third) = tokio::join!(served, arriving.next());
    let third = third.unwrap().unwrap();
    let mut byte = [0];
    assert_eq!(two.read(&mut byte).await.unwrap(), 0, "its peer is told");

    // CONN-3: while all connections are busy, a new one waits.
    third.info(Peer::Plain).belongs_to(&Party::Anybody);
    let watch = third.info(Peer::Plain).begin(false);
    let _four = TcpStream::connect(address).await.unwrap();
    let ends = async {
        tokio::task::yield_now().await;
        drop((watch, call));
        let (mut third, mut busy, mut byte, mut other) = (third, busy, [0], [0]);
        // One of the two is closed, now that both are idle.
        tokio::select! {
            read = third.read(&mut byte) => assert_eq!(read.unwrap(), 0),
            read = busy.read(&mut other) => assert_eq!(read.unwrap(), 0),
        }
    };
    let ((), fourth) = tokio::join!(ends, arriving.next());
    fourth.unwrap().unwrap();
    drop(three);
}

#[belfry_limit::test]
async fn conn_2_callers_that_never_made_themselves_known_go_first() {
    let (address, mut arriving) = listen(2, 4).await;
    let (_one, known) = connect(address, &mut arriving).await;
    known.info(Peer::Plain).belongs_to(&Party::Anybody);
    let (_two, mut stranger) = connect(address, &mut arriving).await;
    let _unfinished = stranger.info(Peer::Plain).begin(false);
    let _three = TcpStream::connect(address).await.unwrap();
    let served = async {
        assert_eq!(stranger.read(&mut [0]).await.unwrap(), 0);
        drop(stranger);
    };
    let ((), third) = tokio::join!(served, arriving.next());
    third.unwrap().unwrap();
    drop(known);
}

#[belfry_limit::test]
async fn conn_4_an_account_with_most_places_gives_way_though_it_is_busy() {
    let (address, mut arriving) = listen(3, 4).await;
    let mut all = Vec::new();
    for name in ["ben", "anna", "anna"] {
        let (peer, accepted) = connect(address, &mut arriving).await;
        let info = accepted.info(Peer::Caller);
        info.belongs_to(&Party::Named(name.into()));
        all.push((peer, accepted, (name == "anna").then(|| info.begin(false))));
    }
    let _four = TcpStream::connect(address).await.unwrap();
    let _idle = all.remove(0);
    let served = async {
        let reads = all.iter_mut().map(|(_, accepted, _)| Box::pin(accepted.read_u8()));
        futures_util::future::select_all(reads).await.0.unwrap_err();
        drop(all);
    };
    let ((), fourth) = tokio::join!(served, arriving.next());
    fourth.unwrap().unwrap();
}

#[test]
fn conn_1_half_of_the_files_are_not_for_connections() {
    assert_eq!(connections::within_open_files(16_384, Some(1024)), 512);
    assert_eq!(connections::within_open_files(100, Some(1024)), 100);
    assert_eq!(connections::within_open_files(16_384, Some(u64::MAX)), 16_384);
    assert_eq!(connections::within_open_files(16_384, None), 16_384);
}
