//! The connected clients by id, for cancel requests and `KILL`.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard};

use bytes::Bytes;
use tokio::sync::Notify;

use crate::config::EndpointRole;

/// The range of connection ids that the proxy assigns: above the servers' own ids, and positive as 32-bit integers.
pub(crate) const CLIENT_IDS: std::ops::Range<u32> = 1 << 30..1 << 31;

/// A server's address, and its cancel key for one connection.
pub(crate) type BackendCancelKey = (SocketAddr, Bytes);

#[derive(Default)]
pub(crate) struct ClientRegistry(Mutex<HashMap<u32, Arc<ConnectedClient>>>);

pub(crate) struct ConnectedClient {
    pub(crate) id: u32,
    pub(crate) secret: u32,
    pub(crate) role: EndpointRole,
    pub(crate) canceled: Notify,
    pub(crate) killed: Notify,
    state: Mutex<ClientCancelState>,
}

#[derive(Default)]
struct ClientCancelState {
    user: String,
    backend: Option<BackendCancelKey>,
    was_canceled: bool,
}

/// A client's entry in the registry for cancel requests. Dropping it unregisters the client.
pub(crate) struct ClientRegistration<'a> {
    registry: &'a ClientRegistry,
    pub(crate) client: Arc<ConnectedClient>,
}

impl ClientRegistry {
    fn clients(&self) -> MutexGuard<'_, HashMap<u32, Arc<ConnectedClient>>> {
        self.0.lock().expect("no holder of the lock panics")
    }

    pub(crate) fn register(&self, role: EndpointRole) -> ClientRegistration<'_> {
        let mut clients = self.clients();
        let mut ids = std::iter::repeat_with(|| rand::random_range(CLIENT_IDS));
        let id = ids
            .find(|id| !clients.contains_key(id))
            .expect("the iterator is endless");
        let client = Arc::new(ConnectedClient {
            id,
            secret: rand::random(),
            role,
            canceled: Notify::new(),
            killed: Notify::new(),
            state: Mutex::default(),
        });
        clients.insert(id, client.clone());
        ClientRegistration {
            registry: self,
            client,
        }
    }

    pub(crate) fn find(&self, id: u32) -> Option<Arc<ConnectedClient>> {
        self.clients().get(&id).cloned()
    }

    pub(crate) fn len(&self) -> usize {
        self.clients().len()
    }
}

impl Drop for ClientRegistration<'_> {
    fn drop(&mut self) {
        self.registry.clients().remove(&self.client.id);
    }
}

impl ConnectedClient {
    fn state(&self) -> MutexGuard<'_, ClientCancelState> {
        self.state.lock().expect("no holder of the lock panics")
    }

    pub(crate) fn set_user(&self, user: &str) {
        user.clone_into(&mut self.state().user);
    }

    pub(crate) fn is_user(&self, user: &str) -> bool {
        self.state().user == user
    }

    pub(crate) fn attach(&self, backend: BackendCancelKey) {
        self.state().backend = Some(backend);
    }

    /// Detaches the client from its server connection. False if a cancel request may still hit that connection, which then must
    /// not be reused.
    pub(crate) fn detach(&self) -> bool {
        let mut state = self.state();
        state.backend = None;
        !std::mem::take(&mut state.was_canceled)
    }

    /// Handles a cancel request: ends the client's wait for a pooled connection. If it has one, returns that server's address and
    /// cancel key.
    pub(crate) fn cancel(&self) -> Option<BackendCancelKey> {
        self.canceled.notify_waiters();
        let mut state = self.state();
        state.was_canceled = state.backend.is_some();
        state.backend.clone()
    }
}
