//! Address reservations for endpoints that are being created.

use std::collections::HashMap;
use std::net::{SocketAddr, TcpListener};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use quorate_control::EndpointAddress;
use socket2::{Domain, Protocol, Socket, Type};

use crate::relay::config::RelayConfig;

/// The length of an endpoint's TCP accept queue.
const BACKLOG: i32 = 1024;

/// How long a floating address is reserved. It is short, because a failed request's address is missing from a small pool.
pub(crate) const FLOATING_RESERVATION: Duration = Duration::from_secs(15);

/// Listeners on reserved ports whose endpoint records have not appeared yet, each with its expiration time.
#[derive(Default)]
pub(crate) struct ReservedPortListeners {
    held: Mutex<HashMap<EndpointAddress, (TcpListener, Instant)>>,
}

impl ReservedPortListeners {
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

    /// Binds exactly this floating address and port. False if they are taken on this host.
    pub(crate) fn reserve_floating(&self, at: SocketAddr) -> bool {
        self.expire();
        let Ok(listener) = bind_floating(at) else {
            return false;
        };
        let at = EndpointAddress {
            host: Some(at.ip()),
            port: at.port(),
        };
        let mut held = self.held.lock().expect("no holder of the lock panics");
        held.insert(at, (listener, Instant::now() + FLOATING_RESERVATION));
        true
    }

    pub(crate) fn addresses(&self) -> Vec<EndpointAddress> {
        self.expire();
        let held = self.held.lock().expect("no holder of the lock panics");
        held.keys().copied().collect()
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
    bind_with(address, false)
}

/// Binds a TCP listener to an address that this host may get only later. Clients then find it listening from the first packet on.
///
/// # Errors
/// When the port is taken.
pub fn bind_floating(address: SocketAddr) -> std::io::Result<TcpListener> {
    bind_with(address, true)
}

fn bind_with(address: SocketAddr, may_be_absent: bool) -> std::io::Result<TcpListener> {
    let socket = Socket::new(
        Domain::for_address(address),
        Type::STREAM,
        Some(Protocol::TCP),
    )?;
    // Lets a restarted gateway bind while its old connections are still in TIME_WAIT.
    socket.set_reuse_address(true)?;
    match address {
        SocketAddr::V4(_) if may_be_absent => socket.set_freebind_v4(true)?,
        SocketAddr::V6(_) if may_be_absent => socket.set_freebind_v6(true)?,
        _ => {}
    }
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    socket.set_nonblocking(true)?;
    Ok(socket.into())
}
