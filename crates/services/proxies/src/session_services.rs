//! The gateway's services that the client sessions of one DB proxy call.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use quorate_control::endpoint_name;
use quorate_proxy::{EndpointRole, HostServices, UserCredentials};
use quorate_wire::call_permissions::RequiredPermission;
use quorate_wire::sigv4::login_token::{ExpectedLogin, RDS};
use tokio::sync::{Notify, watch};
use tokio::time::{Instant, sleep};
use tokio_rustls::{TlsAcceptor, TlsConnector};

use crate::accounts::FetchedProxyCredentials;
use crate::dependencies::ProxyDependencies;
use crate::proxy_config::ProxyConfigSnapshot;

/// The minimum interval between reads of the secrets, which rate-limits the reads that wrong passwords trigger.
const REREAD_PAUSE: Duration = Duration::from_millis(500);
/// The interval for rereading forwarded secrets and the role's permissions, whose changes are not watched.
const REREAD_EVERY: Duration = Duration::from_secs(60);

pub(crate) struct SharedProxyState {
    pub(crate) site: Arc<ProxyDependencies>,
    pub(crate) setup: watch::Sender<ProxyConfigSnapshot>,
    pub(crate) secrets: watch::Sender<FetchedProxyCredentials>,
    /// The time at which the last completed read of the DB proxy's secrets began.
    read_at: watch::Sender<Instant>,
    wants_reread: Notify,
}

impl SharedProxyState {
    pub(crate) fn new(
        site: Arc<ProxyDependencies>,
        setup: ProxyConfigSnapshot,
    ) -> SharedProxyState {
        SharedProxyState {
            site,
            setup: watch::Sender::new(setup),
            secrets: watch::Sender::default(),
            read_at: watch::Sender::new(Instant::now()),
            wants_reread: Notify::new(),
        }
    }

    /// Keeps the proxy's cached credentials in sync with Secrets Manager.
    pub(crate) async fn follow_secrets(&self) {
        let mut changes = self.site.catalog.view().watch(&quorate_secrets::tables());
        loop {
            let began = Instant::now();
            let proxy = self.setup.borrow().proxy.clone();
            let known = self.secrets.borrow().clone();
            let secrets = known.reread(&self.site.client, &proxy).await;
            if secrets != known {
                self.secrets.send_replace(secrets);
            }
            self.read_at.send_replace(began);
            sleep(REREAD_PAUSE).await;
            let mut setup = self.setup.subscribe();
            tokio::select! {
                Ok(()) = changes.changed() => {}
                _ = setup.wait_for(|it| it.proxy != proxy) => {}
                () = self.wants_reread.notified() => {}
                () = sleep(REREAD_EVERY) => {}
            }
        }
    }

    fn database_endpoint(&self, role: EndpointRole) -> Option<String> {
        let setup = self.setup.borrow();
        match role {
            EndpointRole::Writer => Some(setup.database.as_ref()?.writer_endpoint()),
            EndpointRole::Reader => setup.database.as_ref()?.reader_endpoint(),
        }
    }
}

#[async_trait]
impl HostServices for SharedProxyState {
    fn account(&self, user: &str) -> Option<UserCredentials> {
        self.secrets
            .borrow()
            .account(&self.setup.borrow().proxy, user)
    }

    async fn refresh_accounts(&self) {
        let now = Instant::now();
        self.wants_reread.notify_one();
        self.read_at
            .subscribe()
            .wait_for(|began| *began >= now)
            .await
            .expect("this host has the sender");
    }

    fn check_token(&self, user: &str, token: &str) -> Result<(), String> {
        let setup = self.setup.borrow();
        let site = &self.site;
        let region = &site.client.region;
        let names = site.services.endpoint_names();
        let mut authorities = Vec::new();
        for (id, endpoint) in setup.proxy.listeners(&setup.name) {
            let own = endpoint_name(region, &id).into_iter().chain([endpoint
                .at
                .on(site.endpoint_address)
                .ip()
                .to_string()]);
            authorities.extend(
                own.chain(names.clone())
                    .map(|host| format!("{host}:{}", endpoint.at.port)),
            );
        }
        let expected = ExpectedLogin {
            audience: RDS,
            user,
            region,
            authorities: &authorities,
        };
        let id = &setup.proxy.resource_id;
        (site.login_check)(token, &expected, &|account| {
            vec![
                RequiredPermission::new(
                    "rds-db:connect",
                    format!("arn:aws:rds-db:{region}:{account}:dbuser:{id}/{user}"),
                )
                .resource_tags(setup.proxy.tags.iter().map(|tag| (&tag.key, &tag.value))),
            ]
        })
    }

    async fn acceptor(&self) -> TlsAcceptor {
        self.site.services.acceptor().await
    }

    fn connector(&self) -> TlsConnector {
        self.site.connector.clone()
    }

    fn wake(&self, role: EndpointRole) {
        if let Some(endpoint) = self.database_endpoint(role) {
            self.site.services.wake(&endpoint);
        }
    }

    async fn cancel(&self, role: EndpointRole, server: SocketAddr, request: Vec<u8>) {
        if let Some(endpoint) = self.database_endpoint(role) {
            self.site.services.cancel(&endpoint, server, request).await;
        }
    }
}
