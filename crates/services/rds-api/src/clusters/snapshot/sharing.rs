//! `DescribeDBClusterSnapshotAttributes`, `ModifyDBClusterSnapshotAttribute`, and the same for snapshots of instances: who may
//! restore one. Recorded as asked: there is one account.

use std::collections::BTreeSet;

use quorate_control::{Record, StoredRecord, Txn, retry};
use quorate_rds::clusters::model::ClusterSnapshot;
use quorate_rds::model::reported_name;
use quorate_wire::xml::XmlElement;

use crate::clusters::snapshot::lookup::{find, require_available};
use crate::{HandlerResult, RdsError, RequestContext, Result, invalid};

/// The only snapshot attribute: the accounts that may restore it.
const RESTORE: &str = "restore";
/// The value of a snapshot's `restore` attribute that lets every account restore it.
const ALL: &str = "all";
const ACCOUNT_DIGITS: usize = 12;
const ACCOUNTS_MAX: usize = 20;

/// A snapshot that other accounts may be allowed to restore.
pub(crate) trait ShareableSnapshot: Record + Clone {
    /// Three XML element names for this kind of snapshot: of the result with its attributes, of one attribute, and of the list of
    /// attributes.
    const ELEMENTS: [&'static str; 3];
    /// The parameter that names the snapshot.
    const IDENTIFIER: &'static str;

    async fn find(context: &RequestContext<'_>, name: &str) -> Result<StoredRecord<Self>>;
    fn require_available(stored: &StoredRecord<Self>) -> Result<()>;
    fn accounts(&mut self) -> &mut BTreeSet<String>;
}

impl ShareableSnapshot for ClusterSnapshot {
    const ELEMENTS: [&'static str; 3] = [
        "DBClusterSnapshotAttributesResult",
        "DBClusterSnapshotAttribute",
        "DBClusterSnapshotAttributes",
    ];
    const IDENTIFIER: &'static str = "DBClusterSnapshotIdentifier";

    async fn find(context: &RequestContext<'_>, name: &str) -> Result<StoredRecord<Self>> {
        find(context, name).await
    }

    fn require_available(stored: &StoredRecord<Self>) -> Result<()> {
        require_available(stored)
    }

    fn accounts(&mut self) -> &mut BTreeSet<String> {
        &mut self.restorable_by
    }
}

/// `DescribeDBClusterSnapshotAttributes`, `DescribeDBSnapshotAttributes`.
pub(crate) async fn describe<S: ShareableSnapshot>(context: &RequestContext<'_>) -> HandlerResult {
    let name = context.params.required(S::IDENTIFIER)?;
    let mut stored = S::find(context, name).await?;
    Ok(vec![to_element(context, &stored.id, &mut stored.record)])
}

/// `ModifyDBClusterSnapshotAttribute`, `ModifyDBSnapshotAttribute`.
pub(crate) async fn modify<S: ShareableSnapshot>(context: &RequestContext<'_>) -> HandlerResult {
    let params = &context.params;
    let name = params.required(S::IDENTIFIER)?;
    let attribute = params.required("AttributeName")?;
    if attribute != RESTORE {
        return invalid(format!(
            "Invalid attribute name: {attribute}. Must be {RESTORE}."
        ));
    }
    let values = |list: &str| params.list(list, "AttributeValue");
    let added = values("ValuesToAdd");
    let removed = values("ValuesToRemove");
    for value in added.iter().chain(&removed) {
        let is_account =
            value.len() == ACCOUNT_DIGITS && value.bytes().all(|byte| byte.is_ascii_digit());
        if !is_account && *value != ALL {
            return invalid(format!(
                "Invalid value {value}: must be the id of an account, or {ALL}."
            ));
        }
    }
    retry(|| async {
        let stored = S::find(context, name).await?;
        S::require_available(&stored)?;
        let mut snapshot = stored.record.clone();
        let accounts = snapshot.accounts();
        accounts.extend(added.iter().map(|value| (*value).to_owned()));
        accounts.retain(|account| !removed.contains(&account.as_str()));
        if accounts.len() > ACCOUNTS_MAX {
            return Err(RdsError::SharedSnapshotQuotaExceeded(format!(
                "A snapshot can be shared with {ACCOUNTS_MAX} accounts at most."
            )));
        }
        let txn = Txn::new().replace(&stored, &snapshot);
        context.commit(txn).await?;
        Ok(vec![to_element(context, &stored.id, &mut snapshot)])
    })
    .await
}

fn to_element<S: ShareableSnapshot>(
    context: &RequestContext<'_>,
    id: &str,
    snapshot: &mut S,
) -> XmlElement {
    let ([result, one, all], identifier) = if context.of_cluster {
        (ClusterSnapshot::ELEMENTS, ClusterSnapshot::IDENTIFIER)
    } else {
        (S::ELEMENTS, S::IDENTIFIER)
    };
    let values = XmlElement::texts("AttributeValues", "AttributeValue", &*snapshot.accounts());
    let attribute = XmlElement::new(one)
        .field("AttributeName", RESTORE)
        .with(values);
    XmlElement::new(result)
        .field(identifier, reported_name(id))
        .with(XmlElement::new(all).with(attribute))
}
