//! The differences between DB parameter groups and DB cluster parameter groups, behind one trait.

use quorate_control::Record;
use quorate_rds::model::ParameterGroup;

use crate::engines::AvailableEngines;
use crate::instance::RegionDatabaseRecords;
use crate::{RdsError, RequestContext, Result};

/// DB parameter groups, or DB cluster parameter groups.
pub(crate) trait ParameterGroupKind: Record {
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
    /// The text that follows the words `parameter group family` in error messages about this kind of group.
    const OF: &'static str;
    /// This kind of group's name in the description of a default group. It replaces `WORDS` in `Default WORDS for postgres15`.
    const WORDS: &'static str;

    /// Wraps a parameter group in this kind's catalog record.
    fn new(group: ParameterGroup) -> Self;

    /// The parameter group that this catalog record wraps.
    fn group(&self) -> &ParameterGroup;

    /// The parameter group families of this kind whose engines some host can run.
    fn families(engines: &AvailableEngines) -> Vec<String>;

    /// The error for a group that does not exist.
    fn not_found(name: &str) -> RdsError;

    /// Why the parameter group `name` cannot be deleted; none if nothing uses it.
    fn in_use(
        context: &RequestContext<'_>,
        name: &str,
    ) -> impl Future<Output = Result<Option<String>>> + Send;
}

impl ParameterGroupKind for ParameterGroup {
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

    fn families(engines: &AvailableEngines) -> Vec<String> {
        let families = engines.families().into_iter();
        families.map(|(family, _)| family).collect()
    }

    fn not_found(name: &str) -> RdsError {
        RdsError::ParameterGroupNotFound(name.to_owned())
    }

    async fn in_use(context: &RequestContext<'_>, name: &str) -> Result<Option<String>> {
        let fleet = RegionDatabaseRecords::read(context).await?;
        let is_used = fleet.parameter_groups().any(|group| group == name);
        Ok(is_used.then(|| {
            format!(
                "One or more database instances are still members of this parameter group {name}, so the group cannot be deleted"
            )
        }))
    }
}
