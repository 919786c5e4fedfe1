//! One lifetime of the regions under `quorate up`: from the start of their nodes to a stop or a test mode reset.

use std::io::IsTerminal;
use std::path::PathBuf;
use std::sync::Once;
use std::time::Duration;

use anyhow::Context;
use tokio::net::UnixListener;
use tokio_util::sync::CancellationToken;

use quorate_base::{NodeId, RegionName};
use quorate_elasticache::model::HostEngineList as CacheHost;
use quorate_engines::{EngineOsAccount, remove_leftovers};
use quorate_gateway::front_door::ApiBackends;
use quorate_installation::access_key_generation;
use quorate_installation::aws_api_client::ApiClient;
use quorate_installation::config::InstallationConfig;
use quorate_installation::layout::{DataFolder, InitialAccessKey, RunningProcessRecord};
use quorate_installation::region_link_setup::link_all;
use quorate_installation::region_rpc_clients::GatewayInternalRpcClients;
use quorate_rds::model::HostEngineList;
use quorate_recovery::{ArchiveKeyPresence, flush, key_state, make_key_private, protect};

use crate::gateway::{BoundApiPort, Gateway};
use crate::output::say;
use crate::up::control_socket::serve_control;
use crate::up::init_scripts::run_scripts;
use crate::up::moto::MotoServer;
use crate::up::node_supervisor::NodeSupervisor;
use crate::{example_resources, welcome_message};

/// The delay between attempts to reach a region's catalog at startup.
const RETRY: Duration = Duration::from_millis(20);
/// The timeout at startup for the nodes to report their engines.
const HOSTS_TIMEOUT: Duration = Duration::from_secs(10);

/// The state of a `quorate up` process that survives a test mode reset.
pub(super) struct ResetSurvivingUpState {
    pub(super) layout: DataFolder,
    pub(super) is_temporary: bool,
    pub(super) config: InstallationConfig,
    pub(super) regions: Vec<RegionName>,
    pub(super) nodes: Vec<NodeId>,
    pub(super) node_options: Vec<String>,
    pub(super) listener: BoundApiPort,
    pub(super) moto: Option<MotoServer>,
    /// Whether the first region gets one resource of each service.
    pub(super) example: bool,
    pub(super) scripts: Option<PathBuf>,
    pub(super) greeted: Once,
}

/// Why `quorate up` has ended its regions: a stop or a reset.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RegionStopReason {
    Stop,
    Reset,
}

impl ResetSurvivingUpState {
    /// Runs the regions until a stop or a reset. Returns when all nodes have exited.
    pub(super) async fn run_regions(
        &self,
        stop: &CancellationToken,
    ) -> anyhow::Result<RegionStopReason> {
        let layout = &self.layout;
        let ends = stop.child_token();
        let follow = |region| GatewayInternalRpcClients::follow(layout, region);
        let control = listen_control(layout)?;
        let children = NodeSupervisor::new(
            layout.clone(),
            self.config.file.clone(),
            self.node_options.clone(),
            self.nodes.clone(),
        );
        children.start_all().await?;
        let regions = self
            .regions
            .iter()
            .map(follow)
            .collect::<Result<Vec<_>, _>>()?;
        let Gateway {
            backends,
            running,
            relay,
        } = Gateway::start(layout, &self.config, &self.listener, &regions, &ends).await?;
        let tasks = [
            tokio::spawn(children.clone().watch()),
            tokio::spawn(serve_control(control, children.clone())),
        ];
        let served = stop.run_until_cancelled(async {
            self.get_ready(&regions, backends, running).await?;
            self.listener.switch.reset_requested().await;
            Ok(RegionStopReason::Reset)
        });
        let end = served.await.unwrap_or(Ok(RegionStopReason::Stop));
        ends.cancel();
        tasks.iter().for_each(|task| task.abort());
        if self.is_temporary || matches!(end, Ok(RegionStopReason::Reset)) {
            children.discard_all().await?;
            self.remove_leftovers()?;
        } else {
            say("stopping: engines write their last checkpoint");
            for region in &regions {
                flush(region).await;
            }
            children.stop_all().await;
        }
        relay.release();
        let _ = std::fs::remove_file(layout.socket());
        end
    }

    /// Cleans up after the nodes' engines. Engines' folders lie two levels below a node's. An Aurora reader's second engine has a
    /// folder within the first's.
    fn remove_leftovers(&self) -> anyhow::Result<()> {
        let account = EngineOsAccount::resolve(Some(&self.config.engine_account))?;
        let below = |folder: PathBuf| {
            std::fs::read_dir(folder)
                .into_iter()
                .flatten()
                .flatten()
                .map(|entry| entry.path())
        };
        let mut folders = self
            .nodes
            .iter()
            .map(|node| self.layout.node(node))
            .flat_map(below)
            .flat_map(below)
            .flat_map(|folder| {
                Some(folder.join("second"))
                    .filter(|it| it.is_dir())
                    .into_iter()
                    .chain([folder])
            });
        Ok(folders.try_for_each(|folder| remove_leftovers(&folder, &account))?)
    }

    async fn get_ready(
        &self,
        regions: &[GatewayInternalRpcClients],
        backends: ApiBackends,
        mut running: RunningProcessRecord,
    ) -> anyhow::Result<()> {
        let layout = &self.layout;
        let switch = &self.listener.switch;
        running.is_starting = true;
        layout.save_running(&running)?;
        if self.config.is_for_tests {
            // In test mode, finish setting up the regions before serving API calls: test suites begin as soon as the port is open.
            self.set_up(regions).await?;
            switch.connect(backends);
        } else {
            // Serve API calls while the regions are still being set up: a region without a quorum must not keep the others from
            // serving.
            switch.connect(backends);
            self.set_up(regions).await?;
        }
        let api = ApiClient::of(layout, self.regions[0].clone())?;
        if self.example {
            say(&example_resources::fill(&api).await);
        }
        if let Some(folder) = &self.scripts {
            run_scripts(folder, layout, &api).await?;
        }
        running.is_starting = false;
        layout.save_running(&running)?;
        switch.set_ready();
        self.greeted.call_once(|| {
            say(&welcome_message::of_running(
                layout,
                &self.config,
                &running.regions,
                running.api,
            ));
            if std::io::stdout().is_terminal() {
                let data = if self.is_temporary {
                    "its data is removed"
                } else {
                    "the next start brings it back"
                };
                say(&format!(
                    "\nRun them in another terminal. Ctrl-C stops everything; {data}."
                ));
            }
        });
        Ok(())
    }

    async fn set_up(&self, regions: &[GatewayInternalRpcClients]) -> anyhow::Result<()> {
        store_key(regions, &self.layout.credentials()?, &self.config).await;
        for region in regions {
            tokio::join!(give_key(&self.layout, region), hosts_known(region)).0?;
        }
        link_all(&self.layout, regions)
            .await
            .context("the regions cannot be linked")?;
        if let Some(moto) = &self.moto {
            moto.wait_until_ready().await?;
        }
        Ok(())
    }
}

/// Returns when every region has this access key.
pub(crate) async fn store_key(
    regions: &[GatewayInternalRpcClients],
    key: &InitialAccessKey,
    config: &InstallationConfig,
) {
    for region in regions {
        while let Err(error) =
            access_key_generation::store(&region.remote.catalog(), key, &config.account_id).await
        {
            tracing::debug!(%error, "the access key is not stored yet");
            tokio::time::sleep(RETRY).await;
        }
    }
}

/// Creates the archive's encryption key for a region, unless it has one: the operator may have moved the key file elsewhere.
pub(crate) async fn give_key(
    layout: &DataFolder,
    region: &GatewayInternalRpcClients,
) -> anyhow::Result<()> {
    if key_state(layout, &region.remote.catalog()).await? == ArchiveKeyPresence::None {
        protect(layout, region).await?;
    }
    make_key_private(layout)
}

/// Waits until every node has reported its host's engines, so that the first instance can be placed. It has a timeout, since a
/// killed zone may stay down.
async fn hosts_known(region: &GatewayInternalRpcClients) {
    let view = region.remote.catalog().view().clone();
    let nodes = region.identity.map.nodes.len();
    let mut wakeup = view.subscribe();
    let all = async {
        while view
            .list::<HostEngineList>()
            .is_ok_and(|hosts| hosts.len() < nodes)
            || view
                .list::<CacheHost>()
                .is_ok_and(|hosts| hosts.len() < nodes)
        {
            if wakeup.changed().await.is_err() {
                return;
            }
        }
    };
    if tokio::time::timeout(HOSTS_TIMEOUT, all).await.is_err() {
        tracing::warn!(region = %region.name(), "not every node has reported its engines yet");
    }
}

fn listen_control(layout: &DataFolder) -> anyhow::Result<UnixListener> {
    let path = layout.socket();
    // An `up` that was killed left this file behind; the lock shows that none runs.
    let _ = std::fs::remove_file(&path);
    let listener = UnixListener::bind(&path)
        .with_context(|| format!("cannot listen on {}: is the path too long?", path.display()))?;
    use std::os::unix::fs::PermissionsExt;
    std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o600))?;
    Ok(listener)
}
