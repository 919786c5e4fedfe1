//! Runs one task for each local writer's part (duty) in a blue/green deployment or global cluster. A task ends when its duty or
//! its writer changes.

use std::sync::Arc;
use std::time::Duration;

use quorate_control::{CatalogError, key_of};
use quorate_rds::blue_green::{
    BlueGreenDatabase, BlueGreenDeployment, BlueGreenWriterLocation, LoadedBlueGreenDeployment,
};
use quorate_rds::clusters::model::Cluster;
use quorate_rds::model::Instance;
use tokio::task::JoinSet;

use super::{blue_green, global_cluster};
use crate::NodeAgentContext;

pub(super) const POLL_EVERY: Duration = Duration::from_millis(5);

#[derive(Clone, PartialEq)]
enum CutoverTaskKind {
    Deployment(blue_green::BlueGreenDuty),
    /// A writer's work for the global cluster with this resource id.
    Global(String),
}

pub(crate) async fn run(host: &Arc<NodeAgentContext>) {
    let mut changes = host.catalog.view().watch(&[
        key_of::<BlueGreenDeployment>(""),
        key_of::<Instance>(""),
        key_of::<Cluster>(""),
    ]);
    let mut tasks: Vec<((CutoverTaskKind, BlueGreenWriterLocation), JoinSet<()>)> = Vec::new();
    loop {
        match duties(host) {
            Ok(mut due) => {
                tasks.retain(|(duty, _)| due.contains(duty));
                due.retain(|duty| tasks.iter().all(|(running, _)| running != duty));
                tasks.extend(due.into_iter().map(|duty| {
                    (
                        duty.clone(),
                        JoinSet::from_iter([perform(host.clone(), duty)]),
                    )
                }));
            }
            Err(error) => {
                tracing::error!(%error, "blue/green deployments and global clusters cannot be read")
            }
        }
        changes.changed().await.expect("the host keeps the view");
    }
}

async fn perform(
    host: Arc<NodeAgentContext>,
    (duty, writer): (CutoverTaskKind, BlueGreenWriterLocation),
) {
    match duty {
        CutoverTaskKind::Global(id) => global_cluster::run(host, id, writer).await,
        CutoverTaskKind::Deployment(duty) => {
            blue_green::BlueGreenTask { host, duty, writer }.run().await
        }
    }
}

fn duties(
    host: &NodeAgentContext,
) -> Result<Vec<(CutoverTaskKind, BlueGreenWriterLocation)>, CatalogError> {
    let view = host.catalog.view();
    let mut due = Vec::new();
    let mut add = |duty, side: Option<&BlueGreenDatabase>| {
        due.extend(
            side.and_then(BlueGreenDatabase::writer)
                .filter(|it| it.node == host.config.node)
                .map(|writer| (duty, writer)),
        )
    };
    for stored in view.select(BlueGreenDeployment::needs_writers)? {
        let pair = LoadedBlueGreenDeployment::read(view, stored)?;
        for (is_blue, side) in [(true, &pair.blue), (false, &pair.green)] {
            add(
                CutoverTaskKind::Deployment(blue_green::BlueGreenDuty {
                    id: pair.stored.id.clone(),
                    stage: pair.stage().clone(),
                    is_blue,
                }),
                side.as_ref(),
            );
        }
    }

    for stored in view.select(|it: &Cluster| it.global.is_some())? {
        if let Some(own) = stored.record.global.clone() {
            add(
                CutoverTaskKind::Global(own.global),
                Some(&BlueGreenDatabase::Cluster(stored)),
            );
        }
    }
    Ok(due)
}
