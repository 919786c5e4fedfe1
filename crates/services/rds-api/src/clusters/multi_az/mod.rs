//! The API of Multi-AZ DB clusters: a writer and two readers of `postgres` or `mysql`, each in a zone of its own.
//!
//! Such a cluster is kept as an instance (`model::MultiAzClusterState`). So its requests are translated into those for instances, and the
//! responses back into those for clusters.

mod action_translation;
mod members;
mod xml;

pub(crate) use action_translation::perform;
pub(crate) use members::{as_instances, claim_names, form, member, on_member};
pub(crate) use xml::{PROMOTION_TIER, db_cluster, snapshot};
