//! The services behind the API listener. A reset of test mode replaces them, while the listener keeps its port and its connections.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::{Notify, watch};

use quorate_iam::Authorizer;
use quorate_wire::service::AwsService;

use crate::aws_forwarding::AwsCallForwarder;
use crate::front_door::browser_pages::BrowserPages;
use crate::front_door::health_and_metrics::MetricsPage;
use crate::front_door::test_mode::TestMode;

/// The handlers behind the gateway's API listener: the AWS services, the authorizer, the forwarder and the local pages.
pub struct ApiBackends {
    pub(crate) services: BTreeMap<&'static str, Arc<dyn AwsService>>,
    pub(crate) gate: Arc<Authorizer>,
    pub(crate) forwarder: Arc<AwsCallForwarder>,
    /// The source of the `/metrics` page, if the gateway serves one.
    pub metrics: Option<Arc<dyn MetricsPage>>,
    /// Serves the console's pages to browsers.
    pub browser: Option<Arc<dyn BrowserPages>>,
    /// The settings of test mode; none in normal mode.
    pub test_mode: Option<TestMode>,
}

impl ApiBackends {
    /// Creates the API listener's handlers. `gate` authorizes every call before it reaches a service or the forwarder.
    pub fn new(
        services: impl IntoIterator<Item = Arc<dyn AwsService>>,
        gate: Arc<Authorizer>,
        forwarder: Arc<AwsCallForwarder>,
    ) -> ApiBackends {
        ApiBackends {
            services: services
                .into_iter()
                .map(|service| (service.signing_name(), service))
                .collect(),
            gate,
            forwarder,
            metrics: None,
            browser: None,
            test_mode: None,
        }
    }
}

#[derive(Default)]
struct ApiBackendAvailability {
    backends: Option<Arc<ApiBackends>>,
    is_ready: bool,
    is_cut_off: bool,
}

/// Connects the API listener to its backends. Requests wait while there are none.
#[derive(Default)]
pub struct ApiBackendSwitch {
    state: watch::Sender<ApiBackendAvailability>,
    reset: Notify,
}

impl ApiBackendSwitch {
    /// Gives the API listener its handlers, which releases the requests that wait for them.
    pub fn connect(&self, backends: ApiBackends) {
        self.state
            .send_modify(|state| state.backends = Some(Arc::new(backends)));
    }

    /// Has `/health` report success.
    pub fn set_ready(&self) {
        self.state.send_modify(|state| state.is_ready = true);
    }

    /// Has `/health` fail while the gateway reaches no catalog, so that load balancers pass it over.
    pub fn set_cut_off(&self, is_cut_off: bool) {
        self.state
            .send_modify(|state| state.is_cut_off = is_cut_off);
    }

    pub(crate) fn is_cut_off(&self) -> bool {
        self.state.borrow().is_cut_off
    }

    /// Whether the gateway has started, and reaches a catalog.
    pub(crate) fn is_healthy(&self) -> bool {
        let state = self.state.borrow();
        state.is_ready && !state.is_cut_off
    }

    /// Waits until a client requests a reset of test mode. The API listener's backends are disconnected by then.
    pub async fn reset_requested(&self) {
        self.reset.notified().await;
    }

    pub(crate) fn is_ready(&self) -> bool {
        self.state.borrow().is_ready
    }

    pub(crate) async fn backends(&self) -> Arc<ApiBackends> {
        loop {
            if let Some(backends) = &self.state.borrow().backends {
                return backends.clone();
            }
            self.wait_for(|state| state.backends.is_some()).await;
        }
    }

    /// Requests a reset of test mode, and waits until the new backends are ready. Concurrent requests share one reset.
    pub(crate) async fn reset(&self) {
        self.wait_for(|state| state.is_ready).await;
        if self
            .state
            .send_if_modified(|state| state.is_ready && std::mem::take(state).is_ready)
        {
            self.reset.notify_one();
        }
        self.wait_for(|state| state.is_ready).await;
    }

    async fn wait_for(&self, condition: impl FnMut(&ApiBackendAvailability) -> bool) {
        self.state
            .subscribe()
            .wait_for(condition)
            .await
            .map(drop)
            .expect("the sender is borrowed");
    }
}
