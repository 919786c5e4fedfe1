//! DB cluster parameter groups.

use serde::{Deserialize, Serialize};

use quorate_control::Record;

use crate::model::ParameterGroup;

/// A DB cluster parameter group: the same as a DB parameter group, of a cluster's family. A member's DB parameter group takes
/// precedence over it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterParameterGroup(pub ParameterGroup);

impl Record for ClusterParameterGroup {
    const TABLE: &'static str = "rds/cluster-parameter-group";
    const VERSION: u32 = 1;
}
