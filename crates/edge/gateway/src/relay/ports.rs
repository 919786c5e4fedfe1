//! Address reservations for endpoints that are being created.

use std::collections::HashMap;
use std::net::{SocketAddr, TcpListener};
use std::sync::Mutex;
use std::time::Instant;

use quorate_control::EndpointAddress;
use socket2::{Domain, Protocol, Socket, Type};

use crate::relay::config::RelayConfig;

/// The length of an endpoint's TCP accept queue.
const BACKLOG: i32 = 1024;

/// Listeners on reserved ports whose endpoint records have not appeared yet, each with its expiration time.
#[derive(Default)]
pub(crate) struct Reservations {
    held: Mutex<HashMap<EndpointAddress, (TcpListener, Instant)>>,
}

impl Reservations {
    /// Binds `wanted`, else its port on the first address where that is free, else the first free port of the range; none if all
    /// are taken. `owned` has the addresses of existing endpoints, whether or not they are currently bound.
    pub(crate) fn reserve(
        &self,
        wanted: EndpointAddress,
        config: &RelayConfig,
        owned: impl Fn(EndpointAddress) -> bool,
    ) -> Option<EndpointAddress> {
        self.expire();
        let mut held = self.held.lock().expect("no holder of the lock panics");
        let own = config.own_addresses.iter().map(|host| EndpointAddress {
            host: Some(*host),
            port: wanted.port,
        });
        let range = config.port_first..=config.port_last;
        let candidates = [wanted, wanted.port.into()]
            .into_iter()
            .chain(own)
            .filter(|at| at.port != 0 && (!config.published || range.contains(&at.port)))
            .chain(range.clone().map(EndpointAddress::from));
        for at in candidates {
            if held.contains_key(&at) || owned(at) {
                continue;
            }
            if let Ok(listener) = bind(config.listens_at(at)) {
                held.insert(at, (listener, Instant::now() + config.reservation()));
                return Some(at);
            }
        }
        None
    }

    /// Takes the listener that was reserved for an address, if there is one.
    pub(crate) fn claim(&self, at: EndpointAddress) -> Option<TcpListener> {
        let mut held = self.held.lock().expect("no holder of the lock panics");
        held.remove(&at).map(|(listener, _)| listener)
    }

    pub(crate) fn clear(&self) {
        self.held
            .lock()
            .expect("no holder of the lock panics")
            .clear();
    }

    /// Releases the expired address reservations.
    pub(crate) fn expire(&self) {
        let now = Instant::now();
        let mut held = self.held.lock().expect("no holder of the lock panics");
        held.retain(|_, (_, until)| *until > now);
    }
}

/// Binds a TCP listener with the relay's socket options.
pub(crate) fn bind(address: SocketAddr) -> std::io::Result<TcpListener> {
    let socket = Socket::new(
        Domain::for_address(address),
        Type::STREAM,
        Some(Protocol::TCP),
    )?;
    // Lets a restarted gateway bind while its old connections are still in TIME_WAIT.
    socket.set_reuse_address(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    socket.set_nonblocking(true)?;
    Ok(socket.into())
}
