//! Read replicas, snapshot copies and replicated backups from other regions (`docs/design/replicas.md`).
//!
//! The destination region pulls the data; the source's region only answers. Must not know the API's requests.

mod backups;
mod global_gossip;
mod messages;
mod poller;
mod relay;
mod replica_clusters;
mod replica_source_cache;
mod replication_certificates;
mod rpc_handlers;
mod snapshot_copy;
mod snapshot_copy_access;

pub use messages::{CrossRegionLookupRequest, FIND, RemoteInstance, arn_in, for_this_region};
pub use poller::CrossRegionPoller;
pub use relay::CrossRegionRelay;
pub use replication_certificates::EngineCertificateInputs;
pub use rpc_handlers::route;
pub use snapshot_copy::ManifestRewriter;
pub use snapshot_copy::{pending_cluster_copy, pending_copy};
pub use snapshot_copy_access::CrossRegionHandlerContext;
