//! Tests of connection steering against this machine's real kernel.

#![allow(clippy::unwrap_used, reason = "a test ends at the first surprise")]

use std::io::{ErrorKind, Read, Write};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::fd::AsFd;
use std::time::Duration;

use quorate_steering::{
    BpfSteeringProgram, ServerSideSocketOwner, connections, cut, find_listener,
};

const DEADLINE: Duration = Duration::from_secs(10);

/// Starts connection steering. None if this process lacks the privileges, in which case the test is skipped.
fn steering() -> Option<BpfSteeringProgram> {
    match BpfSteeringProgram::start() {
        Ok(steering) => Some(steering),
        Err(error) => {
            assert_eq!(error.kind(), ErrorKind::PermissionDenied, "{error}");
            eprintln!("left out: no right to steer connections: {error}");
            None
        }
    }
}

fn listen() -> (TcpListener, SocketAddr) {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let at = listener.local_addr().unwrap();
    (listener, at)
}

fn connect(at: SocketAddr) -> TcpStream {
    let client = TcpStream::connect_timeout(&at, DEADLINE).unwrap();
    client.set_read_timeout(Some(DEADLINE)).unwrap();
    client
}

/// The byte that the server sends after it accepts the connection.
fn heard(mut client: TcpStream) -> u8 {
    let mut word = [0];
    client.read_exact(&mut word).unwrap();
    word[0]
}

fn says(listener: &TcpListener, word: u8) {
    let (mut stream, _) = listener.accept().unwrap();
    stream.write_all(&[word]).unwrap();
}

#[test]
fn connections_are_led_until_they_are_released_or_the_server_ends() {
    let Some(steering) = steering() else { return };
    let (relay, at) = listen();
    let (server, its_own) = listen();
    for round in 0..2 {
        let client = connect(at);
        says(&relay, 1);
        assert_eq!(heard(client), 1);
        let found = find_listener(its_own).unwrap().unwrap();
        steering.steer(at, found.as_fd()).unwrap();
        drop(found);
        assert!(steering.is_steered(at));
        let client = connect(at);
        says(&server, 2);
        assert_eq!(heard(client), 2);
        if round == 0 {
            steering.release(at).unwrap();
            steering.release(at).unwrap();
        }
    }
    drop(server);
    assert!(!steering.is_steered(at));
    let client = connect(at);
    says(&relay, 3);
    assert_eq!(heard(client), 3);
    assert!(find_listener(its_own).unwrap().is_none());
}

#[test]
fn a_connection_is_cut_whatever_its_server_does() {
    let Some(steering) = steering() else { return };
    let (_relay, at) = listen();
    let (server, _) = listen();
    steering.steer(at, server.as_fd()).unwrap();
    let mut clients = [connect(at), connect(at)];
    // One connection is accepted but ignored by its server, and another is still in the accept queue.
    let _taken = server.accept().unwrap();
    let standing = connections(at).unwrap();
    assert_eq!(standing.len(), 2);
    assert!(
        standing
            .iter()
            .any(|c| c.owner == ServerSideSocketOwner::Nobody)
    );
    for connection in &standing {
        cut(connection).unwrap();
        cut(connection).unwrap();
    }
    for client in &mut clients {
        let error = client.read(&mut [0]).unwrap_err();
        assert_eq!(error.kind(), ErrorKind::ConnectionReset);
    }
    assert!(connections(at).unwrap().is_empty());
}

#[test]
fn nothing_stays_once_it_is_dropped() {
    let Some(steering) = steering() else { return };
    let (relay, at) = listen();
    let (server, _) = listen();
    steering.steer(at, server.as_fd()).unwrap();
    drop(steering);
    let client = connect(at);
    says(&relay, 1);
    assert_eq!(heard(client), 1);
}
