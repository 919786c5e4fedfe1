//! New connections to an address, handed by the kernel to another process's listening socket.
//!
//! A client connects to an endpoint's address, and its connection is the server's from the first packet on: no process
//! stands between them. Linux lets a BPF program choose the socket for a new connection (`BPF_PROG_TYPE_SK_LOOKUP`). Ours looks
//! the address up in a map, and leaves connections to other addresses alone.
//!
//! Owns the BPF map and program, and how established connections are found and cut. Must not know what an endpoint is.
//!
//! Invariants
//! - Nothing stays in the kernel once a [`BpfSteeringProgram`] is dropped or its process has ended, however it ended: program and map live
//!   as long as its descriptors. Established connections continue.
//! - A server that ends takes its socket out of the map by itself: new connections then reach whoever listens on the address.

mod bpf;
mod foreign_listeners;
mod tcp_socket_diag;

use std::io::{self, ErrorKind, Read};
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::time::Duration;

pub use foreign_listeners::find_listener;
pub use tcp_socket_diag::{
    LocalTcpSocket, ServerSideSocketOwner, all_connections, connections, cut, listening_addresses,
};

/// Timeout for each step of the startup self-test, which normally completes at once.
const TRIAL: Duration = Duration::from_secs(2);

/// The BPF program and map that steer connections, in the network namespace where this process started.
#[derive(Debug)]
pub struct BpfSteeringProgram {
    map: OwnedFd,
    _link: OwnedFd,
}

impl BpfSteeringProgram {
    /// Attaches the BPF program, and runs a self-test of the kernel's support.
    ///
    /// # Errors
    /// The kernel's error: permission denied, or no support.
    pub fn start() -> io::Result<BpfSteeringProgram> {
        let map = bpf::make_map()?;
        let program = bpf::load_program(map.as_fd())?;
        let network = std::fs::File::open("/proc/self/ns/net")?;
        let steering = BpfSteeringProgram {
            _link: bpf::attach(program.as_fd(), network.as_fd())?,
            map,
        };
        steering.self_test()?;
        Ok(steering)
    }

    /// Has new connections to `at` reach this listening socket, until it is closed.
    ///
    /// # Errors
    /// The kernel's error, as for a socket that is not listening.
    pub fn steer(&self, at: SocketAddr, listener: BorrowedFd<'_>) -> io::Result<()> {
        bpf::insert(self.map.as_fd(), at, listener)
    }

    /// Stops steering new connections to `at`, so that they reach the socket bound to that address.
    ///
    /// # Errors
    /// The kernel's error. An address that was not steered is no error.
    pub fn release(&self, at: SocketAddr) -> io::Result<()> {
        match bpf::remove(self.map.as_fd(), at) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            other => other,
        }
    }

    /// Whether new connections to `at` are steered to a socket in the BPF map. False once that socket's server has exited.
    #[must_use]
    pub fn is_steered(&self, at: SocketAddr) -> bool {
        bpf::has(self.map.as_fd(), at)
    }

    /// Self-test: a connection to one listener must be steered to another, and must end when it is cut.
    fn self_test(&self) -> io::Result<()> {
        let passed_by = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let server = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
        let at = passed_by.local_addr()?;
        self.steer(at, server.as_fd())?;
        let mut client = TcpStream::connect_timeout(&at, TRIAL)?;
        client.set_read_timeout(Some(TRIAL))?;
        server.set_nonblocking(true)?;
        let (_served, _) = server.accept()?;
        self.release(at)?;
        for connection in connections(at)? {
            cut(&connection)?;
        }
        match client.read(&mut [0]) {
            Err(error) if error.kind() == ErrorKind::ConnectionReset => Ok(()),
            other => Err(io::Error::other(format!(
                "a connection that was cut is still open: {other:?}"
            ))),
        }
    }
}
