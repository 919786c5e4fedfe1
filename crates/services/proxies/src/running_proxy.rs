//! One running DB proxy in this gateway, with the thread that serves its client sessions.

use std::io;
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use quorate_proxy::{EndpointRole, Proxy, WireProtocol};
use quorate_rds::proxies::{ProxyEngineFamily, ProxyTargetHealth};
use tokio::runtime::{Builder, Handle};
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument;

use crate::dependencies::ProxyDependencies;
use crate::proxy_config::ProxyConfigSnapshot;
use crate::session_services::SharedProxyState;
use crate::{health, metrics};

/// A running DB proxy. Dropping it closes all its connections.
pub(crate) struct RunningProxy {
    pub(crate) host: Arc<SharedProxyState>,
    pub(crate) protocol: WireProtocol,
    pub(crate) proxy: Arc<dyn Proxy>,
    pub(crate) health: watch::Receiver<Option<ProxyTargetHealth>>,
    sessions: Handle,
    _stop: DropGuard,
}

impl RunningProxy {
    pub(crate) fn start(
        site: Arc<ProxyDependencies>,
        setup: ProxyConfigSnapshot,
    ) -> io::Result<RunningProxy> {
        let protocol = match setup.proxy.family {
            ProxyEngineFamily::Mysql => WireProtocol::Mysql,
            ProxyEngineFamily::Postgresql => WireProtocol::Postgres,
        };
        let host = Arc::new(SharedProxyState::new(site, setup));
        let stop = CancellationToken::new();
        let proxy = protocol.proxy(host.clone());
        let (report, health) = watch::channel(None);
        let runtime = Builder::new_current_thread().enable_all().build()?;
        let stopped = stop.clone().cancelled_owned();
        let running = RunningProxy {
            host: host.clone(),
            protocol,
            proxy: proxy.clone(),
            health,
            sessions: runtime.handle().clone(),
            _stop: stop.clone().drop_guard(),
        };
        std::thread::Builder::new()
            .name(String::from("proxy"))
            .spawn(move || runtime.block_on(stopped))?;
        tokio::spawn(stop.run_until_cancelled_owned(async move {
            tokio::join!(
                host.follow_secrets(),
                health::follow(&host, &*proxy, &report),
                metrics::record(&host, &*proxy),
                maintain(&host, &*proxy)
            )
        }));
        Ok(running)
    }

    pub(crate) fn configure(&self, setup: ProxyConfigSnapshot, gateways: usize) {
        self.proxy
            .configure(setup.config(gateways), setup.routes.clone());
        if *self.host.setup.borrow() != setup {
            self.host.setup.send_replace(setup);
        }
    }

    /// The role of one of this proxy's endpoints; none for another proxy's endpoint.
    pub(crate) fn role_of(&self, endpoint: &str) -> Option<EndpointRole> {
        let setup = self.host.setup.borrow();
        setup.proxy.listeners(&setup.name).get(endpoint).map(|it| {
            if it.is_read_only {
                EndpointRole::Reader
            } else {
                EndpointRole::Writer
            }
        })
    }

    pub(crate) fn serve(
        &self,
        role: EndpointRole,
        client: TcpStream,
    ) -> AbortOnDropHandle<io::Result<()>> {
        let proxy = self.proxy.clone();
        let span = tracing::info_span!("proxy", name = self.host.setup.borrow().name);
        let session = async move {
            proxy
                .serve(role, tokio::net::TcpStream::from_std(client)?)
                .await;
            Ok(())
        };
        AbortOnDropHandle::new(self.sessions.spawn(session.instrument(span)))
    }
}

async fn maintain(host: &SharedProxyState, proxy: &dyn Proxy) {
    let mut secrets = host.secrets.subscribe();
    loop {
        tokio::select! {
            () = tokio::time::sleep(Duration::from_secs(1)) => proxy.maintain(),
            // Replace the pooled database connections when the proxy's secrets change. Otherwise a new password that the database
            // has never accepted would give access to those connections.
            _ = secrets.changed() => proxy.renew_connections(),
        }
    }
}
