//! Read replicas, snapshot copies and replicated backups from other regions (`docs/design/replicas.md`).
//!
//! The destination region pulls the data; the source's region only answers. Must not know the API's requests.

mod backups;
mod clusters;
mod global_gossip;
mod messages;
mod poller;
mod relay;
mod replicas;
mod replication_certificates;
mod rpc_handlers;
mod snapshot_copy;
mod snapshot_sharing;

pub use messages::{FIND, RemoteInstance, RemoteLookupRequest, arn_in, for_this_region};
pub use poller::CrossRegionPoller;
pub use relay::CrossRegionRelay;
pub use replication_certificates::CertificateInputs;
pub use rpc_handlers::route;
pub use snapshot_copy::ManifestRewriter;
pub use snapshot_copy::{pending_cluster_copy, pending_copy};
pub use snapshot_sharing::CrossRegionHandlers;
