//! The two kinds of parameter groups, and what tells them apart.

use quorate_control::Record;

use crate::api::engines::Engines;
use crate::api::instance::Fleet;
use crate::api::{Context, RdsError, Result};
use crate::model::ParameterGroup;

/// DB parameter groups, or DB cluster parameter groups.
pub(crate) trait GroupKind: Record {
    /// The name of the XML element for one group.
    const ELEMENT: &'static str;
    /// The name of the XML element for a list of groups.
    const LIST: &'static str;
    /// The field that names a group, in requests and answers.
    const NAME: &'static str;
    /// The name of the response field that has a parameter group's ARN.
    const ARN: &'static str;
    /// The resource type in this kind of group's ARNs.
    const IN_ARN: &'static str;
    /// The text that follows `parameter group family` in messages.
    const OF: &'static str;
    /// This kind's name in a default group's description, as in `Default WORDS for postgres15`.
    const WORDS: &'static str;

    /// The record of a group.
    fn new(group: ParameterGroup) -> Self;

    /// The group in the record.
    fn group(&self) -> &ParameterGroup;

    /// The families that hosts can run.
    fn families(engines: &Engines) -> Vec<String>;

    /// The error for a group that does not exist.
    fn not_found(name: &str) -> RdsError;

    /// Why a group cannot be deleted, if something uses it.
    fn in_use(
        context: &Context<'_>,
        name: &str,
    ) -> impl Future<Output = Result<Option<String>>> + Send;
}

impl GroupKind for ParameterGroup {
    const ELEMENT: &'static str = "DBParameterGroup";
    const LIST: &'static str = "DBParameterGroups";
    const NAME: &'static str = "DBParameterGroupName";
    const ARN: &'static str = "DBParameterGroupArn";
    const IN_ARN: &'static str = "pg";
    const OF: &'static str = "";
    const WORDS: &'static str = "parameter group";

    fn new(group: ParameterGroup) -> ParameterGroup {
        group
    }

    fn group(&self) -> &ParameterGroup {
        self
    }

    fn families(engines: &Engines) -> Vec<String> {
        let families = engines.families().into_iter();
        families.map(|(family, _)| family).collect()
    }

    fn not_found(name: &str) -> RdsError {
        RdsError::ParameterGroupNotFound(name.to_owned())
    }

    async fn in_use(context: &Context<'_>, name: &str) -> Result<Option<String>> {
        let fleet = Fleet::read(context).await?;
        let is_used = fleet.parameter_groups().any(|group| group == name);
        Ok(is_used.then(|| {
            format!(
                "One or more database instances are still members of this parameter group {name}, so the group cannot be deleted"
            )
        }))
    }
}
