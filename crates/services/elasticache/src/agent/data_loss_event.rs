//! The event for an engine that has come back without some of its data.

use std::time::Duration;

use quorate_base::UnixMillis;
use quorate_control::{StoredRecord, Txn};

use crate::agent::member_state::LocalMember;
use crate::events;
use crate::model::{
    Cache, CacheApiResourceKind, MemberLifecycleState, ShardMember as MemberRecord,
};

/// The most attempts to write the data loss event. After a power cut, engines may start long before the catalog has a quorum.
const ATTEMPTS_MAX: u32 = 600;
const RETRY_PAUSE: Duration = Duration::from_secs(1);

impl LocalMember {
    /// Emits an event if an engine that has just started has lost data. A replica resyncs from its primary, and so loses nothing.
    pub(super) fn report_loss(
        &self,
        cache: &StoredRecord<Cache>,
        record: &MemberRecord,
        leads: bool,
    ) {
        let is_memcached = cache.record.kind == CacheApiResourceKind::Memcached;
        let loss = if is_memcached
            && (record.state == MemberLifecycleState::Running || record.incarnation > 0)
        {
            "came back empty"
        } else if leads && self.engine.as_ref().is_some_and(|it| !it.is_whole) {
            "came back with its last save, or empty if it has none"
        } else {
            return;
        };
        let name = events::member_name(&cache.id, &cache.record, self.id.shard, self.id.member);
        let txn = events::add_event(
            Txn::new(),
            UnixMillis::now(),
            &cache.id,
            &cache.record,
            &format!("Data was lost: {name} {loss}"),
        );
        let catalog = self.host.catalog.clone();
        tokio::spawn(async move {
            for attempt in 1..=ATTEMPTS_MAX {
                match catalog.commit(txn.clone()).await {
                    Ok(_) => return,
                    Err(error) if attempt == ATTEMPTS_MAX => {
                        tracing::warn!(name, %error, "a cache has lost data, and its event was not written")
                    }
                    Err(_) => tokio::time::sleep(RETRY_PAUSE).await,
                }
            }
        });
    }
}
