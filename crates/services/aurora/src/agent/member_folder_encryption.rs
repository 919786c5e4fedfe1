//! A member's local folder: its encryption and its certificates.

use quorate_base::UnixMillis;
use quorate_control::Txn;
use quorate_engines::EngineError;
use quorate_rds::events::cluster_event;
use quorate_rds::model::EventCategory;
use quorate_rds_agent::{ReconcileError, prepare_folder};

use crate::agent::catalog_snapshot::MemberCatalogSnapshot;
use crate::agent::member_state::LocalMemberState;
use crate::agent::opened_epoch;

impl LocalMemberState {
    pub(super) fn prepare_folder(
        &self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), EngineError> {
        self.encrypted_folder.make()?;
        prepare_folder(
            &self.host.base,
            &self.paths,
            &assignment.cluster().resource_id,
        )
    }

    /// Reconciles the encryption and the TLS certificates of the Aurora member's local folder with the catalog.
    pub(super) async fn keep_folder(
        &mut self,
        assignment: &MemberCatalogSnapshot,
    ) -> Result<(), ReconcileError> {
        if self.encrypted_folder.unlock().await? {
            self.gave_up = opened_epoch::read(self.paths.root())?;
        }
        let host = &self.host.base;
        let cluster = assignment.cluster();
        if cluster.settings.storage_encrypted {
            let event = |text: &str| {
                let (id, event) = cluster_event(
                    UnixMillis::now(),
                    &host.config.owner,
                    assignment.cluster_id(),
                    text,
                    EventCategory::Notification,
                );
                Txn::new().put(&id, &event)
            };
            self.encrypted_folder.keep(assignment.name(), event).await?;
        }
        let server = self.server().map(|server| server.sql);
        self.certificates
            .keep(host, &self.paths, &cluster.resource_id, server.as_deref())
            .await;
        Ok(())
    }
}
