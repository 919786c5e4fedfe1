//! Makes a manual snapshot of a retired copy, from which the operator restores a new instance.

use std::sync::Arc;

use quorate_base::UnixMillis;
use quorate_control::Txn;
use quorate_disposal::RetiredCopy;
use quorate_engines::EngineError;
use quorate_rds::model::{InstanceSettings, Snapshot, SnapshotStatus, resource_id};
use quorate_rds::offerings::{EngineProgram, major_of};
use quorate_rds::snapshot_pack_storage::SnapshotChunkPacker;
use quorate_region::transport::{AuthenticatedRpcCaller, RpcRouter};

use crate::agent_context::NodeAgentContext;
use crate::assignment::MemberAssignment;
use crate::reconcile_loop::ReconcileError;
use crate::snapshot::SnapshotError;
use crate::snapshot_attempt::{SnapshotObjectLayout, SnapshotUploadContext};

/// The RPC method. It takes an instance's resource id, the time at which the copy was retired, and the snapshot's id in the catalog.
pub const RETIRED_SNAPSHOT_METHOD: &str = "rds.retired-snapshot";

pub(crate) fn route(host: &Arc<NodeAgentContext>, router: &mut RpcRouter) {
    let host = host.clone();
    router.on(
        RETIRED_SNAPSHOT_METHOD,
        move |_: AuthenticatedRpcCaller, (id, at, name): (String, UnixMillis, String)| {
            let host = host.clone();
            // It goes on without its caller: half of a snapshot would stay in the archive for good.
            let task = tokio::spawn(async move { take(&host, &id, at, &name).await });
            async move {
                task.await
                    .map_err(|it| it.to_string())?
                    .map_err(|it| it.to_string())
            }
        },
    );
}

fn refusal(why: impl std::fmt::Display) -> ReconcileError {
    ReconcileError::Host(format!("{why}"))
}

async fn take(
    host: &Arc<NodeAgentContext>,
    id: &str,
    at: UnixMillis,
    name: &str,
) -> Result<(), ReconcileError> {
    let assignment = MemberAssignment::at(&host.catalog, id)?
        .ok_or_else(|| refusal("there is no such DB instance"))?;
    if host.catalog.read::<Snapshot>(name).await?.is_some() {
        return Err(refusal("a snapshot has that name already"));
    }
    let mut member = super::main_loop::member(host, id)?;
    let copies = host
        .retired()
        .list()
        .map_err(EngineError::io("list the retired copies"))?;
    let copy = copies
        .into_iter()
        .find(|it| it.owner == member.owner() && it.at == at);
    let copy = copy.ok_or_else(|| refusal("this node has no such retired copy"))?;
    member.encrypted_folder.unlock_moved(&copy.files).await?;
    let mut snapshot = Snapshot {
        settings: settings_of(host, &assignment, &copy)?,
        status: SnapshotStatus::Available,
        is_of_retired_copy: true,
        ..Snapshot::of(
            assignment.id(),
            assignment.instance(),
            resource_id("dbsnapshot"),
            at,
        )
    };
    let store = async {
        let attempt = SnapshotUploadContext {
            place: member.paths.clone(),
            archive: host.archive()?,
            // Until the snapshot is on record, the instance's id tells whether its objects are to be encrypted.
            stem: format!("{}/{id}", snapshot.folder()),
            format: SnapshotObjectLayout::Packs { earlier: None },
            verifies_shared: false,
            log_from: None,
        };
        attempt
            .store_packs(async { Ok(at) }, move |packer: &mut SnapshotChunkPacker| {
                packer.add_tree(&copy.files)
            })
            .await
    };
    let stored: Result<_, SnapshotError> = store.await;
    snapshot.object = stored.as_ref().ok().cloned();
    if stored.is_err() {
        // The controller removes what was uploaded.
        snapshot.status = SnapshotStatus::Deleting;
    }
    host.catalog
        .commit(Txn::new().insert(name, &snapshot))
        .await?;
    stored.map(drop).map_err(refusal)
}

/// The instance's settings, with the version of the copy: that may be from before an upgrade.
fn settings_of(
    host: &NodeAgentContext,
    assignment: &MemberAssignment,
    copy: &RetiredCopy,
) -> Result<InstanceSettings, ReconcileError> {
    let mut settings = assignment.instance().settings.clone();
    let major = assignment.engine().major_version_of(&copy.files)?;
    let major = major.ok_or_else(|| {
        refusal("it is only the end of a log. Read that with pg_waldump or mysqlbinlog")
    })?;
    if major != major_of(&settings.engine_version) {
        let program = EngineProgram::of_version(&settings.engine_version);
        let mut versions = host.installs().versions().into_iter().map(|it| it.version);
        let version =
            versions.find(|it| EngineProgram::of_version(it) == program && major_of(it) == major);
        settings.engine_version = version
            .ok_or_else(|| refusal(format!("this host no longer has its version, {major}")))?;
        settings.version_asked = None;
        settings.option_group = None;
    }
    Ok(settings)
}
