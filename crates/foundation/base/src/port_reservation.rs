//! Reserves ports for servers that another process or task starts shortly afterwards.

use std::io;
use std::net::{Ipv4Addr, SocketAddr, TcpListener, TcpStream};

/// Reserves a free loopback port, which the kernel then gives to no other socket for a minute.
///
/// A port that was only found free can become the source port of any connection before its server starts. This one is left in
/// `TIME_WAIT`, so only a server that names it, and sets `SO_REUSEADDR` as servers do, gets it.
///
/// # Errors
/// When loopback has no port left.
pub fn reserve_loopback_port() -> io::Result<SocketAddr> {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0))?;
    let address = listener.local_addr()?;
    let client = TcpStream::connect(address)?;
    // Close the server side first, so that its port is the one left in TIME_WAIT.
    drop(listener.accept()?);
    drop(client);
    Ok(address)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn a_reserved_port_is_given_out_once_and_a_server_can_take_it() {
        // Without the reservation, this many calls would return some port twice.
        let reserve = |_| reserve_loopback_port().unwrap();
        let addresses: BTreeSet<SocketAddr> = (0..500).map(reserve).collect();
        assert_eq!(addresses.len(), 500);
        for address in addresses {
            TcpListener::bind(address).unwrap();
        }
    }
}
