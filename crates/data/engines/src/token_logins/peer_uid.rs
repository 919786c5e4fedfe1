//! Finds the uid at the other end of a loopback connection, from the kernel's socket table.

use std::fs;
use std::net::{SocketAddr, SocketAddrV4};

/// The user id behind `client`, which is connected to `own`; none when the system does not list it.
pub(super) fn user_of(client: SocketAddr, own: SocketAddr) -> Option<u32> {
    let (SocketAddr::V4(client), SocketAddr::V4(own)) = (client, own) else {
        return None;
    };
    let table = fs::read_to_string("/proc/self/net/tcp").ok()?;
    find(&table, client, own)
}

fn find(table: &str, client: SocketAddrV4, own: SocketAddrV4) -> Option<u32> {
    let ends = [proc_address(client), proc_address(own)];
    table.lines().skip(1).find_map(|line| {
        let mut fields = line.split_whitespace().skip(1);
        let is_it = ends.iter().all(|end| fields.next() == Some(end.as_str()));
        // Skip the columns for state, queues, timer and retransmissions to reach the uid.
        is_it.then(|| fields.nth(4)?.parse().ok()).flatten()
    })
}

/// Formats an address as `/proc/net/tcp` does: in hexadecimal, with the IP address in native byte order.
fn proc_address(address: SocketAddrV4) -> String {
    let number = u32::from_ne_bytes(address.ip().octets());
    format!("{number:08X}:{:04X}", address.port())
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_socket_is_its_users() {
        let listener = TcpListener::bind(("127.0.0.1", 0)).unwrap();
        let own = listener.local_addr().unwrap();
        let client = TcpStream::connect(own).unwrap();
        let from = client.local_addr().unwrap();
        let me = nix::unistd::geteuid().as_raw();
        assert_eq!(user_of(from, own), Some(me));
        let nobody = SocketAddr::new(from.ip(), 1);
        assert_eq!(user_of(nobody, own), None);
    }
}
