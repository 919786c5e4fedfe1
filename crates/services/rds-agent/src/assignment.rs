//! A snapshot of the catalog's records about a member's instance, and changes to the instance's record.

use std::collections::{BTreeMap, BTreeSet};

use quorate_control::{
    Catalog, CatalogError, DrainingNode, Endpoint, StoredRecord, Txn, View, key_of, retry,
};
use quorate_rds::clusters::model::{Cluster, ClusterParameterGroup};
use quorate_rds::clusters::multi_az_endpoints::change_endpoints;
use quorate_rds::clusters::record_changes::{member_endpoint_id, protocol_of};
use quorate_rds::decide::major_upgrade::can_follow;
use quorate_rds::decide::member::{MemberStepInputs, UpstreamPrimary};
use quorate_rds::desired_parameters::{DesiredParameters, may_hold_own_data};
use quorate_rds::events::instance_event;
use quorate_rds::model::{
    EventCategory, Instance, OptionGroup, ParameterGroup, PrimaryOrStandby,
    RemoteFollowerRegistration,
};
use quorate_rds::offerings::AUDIT_OPTION;
use quorate_rds::proxies::ProxyDrainCause;

use crate::agent_context::NodeAgentContext;
use crate::member_inputs::lineage;
use crate::reconcile_loop::ReconcileError;

/// The catalog records that an agent needs to run one server of a DB instance, as read in one poll.
pub(crate) struct MemberAssignment {
    stored: StoredRecord<Instance>,
    pub(crate) group: Option<ParameterGroup>,
    /// The settings of the audit plugin, where the instance's option group has it.
    pub(crate) audit: Option<BTreeMap<String, String>>,
    pub(crate) source: Option<Instance>,
    /// The resource ids of this instance's read replicas.
    pub(crate) replicas: Vec<String>,
    /// The longest delay among those in this region.
    pub(crate) longest_delay_s: u64,
    /// Whether the node of the DB instance's primary is being decommissioned.
    primary_leaves: bool,
}

impl MemberAssignment {
    /// Reads the local catalog view; none when no instance has this resource id.
    pub(crate) fn at(
        catalog: &Catalog,
        resource_id: &str,
    ) -> Result<Option<MemberAssignment>, CatalogError> {
        let view = catalog.view();
        let Some(stored) = view
            .lookup(resource_id, |it: &Instance| it.resource_id == resource_id)?
            .pop()
        else {
            return Ok(None);
        };
        let followers = view
            .list::<RemoteFollowerRegistration>()?
            .into_iter()
            .map(|stored| stored.record);
        let abroad = followers.filter(|follower| follower.source == resource_id);
        let clusters = view.select(|it: &Cluster| it.followed() == Some(resource_id))?;
        let near = view.lookup(&stored.id, |it: &Instance| {
            it.source.as_ref() == Some(&stored.id)
        })?;
        let longest_delay_s = near.iter().filter_map(|it| it.record.replica_delay_s).max();
        let replicas = near
            .into_iter()
            .map(|replica| replica.record.resource_id)
            .chain(abroad.filter_map(|follower| follower.replica))
            .chain(clusters.into_iter().map(|it| it.record.resource_id))
            .collect();
        let source = match &stored.record.source {
            Some(id) => view.read(id)?.map(|source| source.record),
            None => None,
        };
        let group = group_of(view, &stored.record)?;
        let options = match &stored.record.settings.option_group {
            Some(name) => view.read::<OptionGroup>(name)?,
            None => None,
        };
        let primary = stored.record.topology.primary.as_ref();
        let leaving = DrainingNode::nodes(view)?;
        let primary_leaves = primary.is_some_and(|primary| leaving.contains(primary));
        Ok(Some(MemberAssignment {
            stored,
            group,
            audit: options.and_then(|mut group| group.record.options.remove(AUDIT_OPTION)),
            source,
            replicas,
            longest_delay_s: longest_delay_s.unwrap_or(0),
            primary_leaves,
        }))
    }

    /// The catalog keys whose changes wake this member at once. Other changes are found by polling.
    pub(crate) fn inputs(&self) -> Vec<String> {
        let instance = self.instance();
        let mut keys = vec![
            key_of::<Instance>(self.id()),
            key_of::<ParameterGroup>(&instance.settings.parameter_group),
            key_of::<RemoteFollowerRegistration>(""),
        ];
        keys.extend(instance.order.is_some().then(ProxyDrainCause::inputs));
        keys.extend(instance.source.as_deref().map(key_of::<Instance>));
        keys
    }

    pub(crate) fn id(&self) -> &str {
        &self.stored.id
    }

    pub(crate) fn instance(&self) -> &Instance {
        &self.stored.record
    }

    /// Whether the DB instance's primary should have a synchronous standby. That holds with Multi-AZ, and while the primary's node
    /// is being decommissioned, so that another node can take over.
    pub(crate) fn wants_standby(&self) -> bool {
        self.instance().settings.multi_az || self.primary_leaves
    }

    /// Whether a fresh copy in place of this member's might lose something that a user keeps on purpose.
    pub(crate) fn may_hold_own_data(&self, facts: &MemberStepInputs) -> bool {
        facts.is_replica && may_hold_own_data(self.instance(), self.group.as_ref())
    }

    pub(crate) fn wanted(&self) -> Result<DesiredParameters, ReconcileError> {
        DesiredParameters::of(self.instance(), self.group.as_ref())
            .map_err(|e| ReconcileError::Configuration(e.to_string()))
    }

    /// The desired engine parameters, ignoring the parameter group's values for `names`.
    pub(crate) fn wanted_without(
        &self,
        names: &BTreeSet<String>,
    ) -> Result<DesiredParameters, ReconcileError> {
        let mut group = self.group.clone();
        if let Some(group) = &mut group {
            group.withhold(names);
        }
        DesiredParameters::of(self.instance(), group.as_ref())
            .map_err(|e| ReconcileError::Configuration(e.to_string()))
    }

    /// Emits an event of the instance.
    pub(crate) async fn emit_event(
        &self,
        host: &NodeAgentContext,
        message: &str,
        category: EventCategory,
    ) -> Result<(), ReconcileError> {
        let now = quorate_base::UnixMillis::now();
        let (id, event) = instance_event(now, &host.config.owner, self.id(), message, category);
        let txn = Txn::new().put(&id, &event);
        Ok(host.catalog.commit(txn).await.map(|_| ())?)
    }

    /// The primary that this server should replicate from: its own instance's for a standby, and its source's for a read replica.
    /// None while that primary cannot be replicated from.
    pub(crate) fn upstream(&self, role: PrimaryOrStandby) -> Option<UpstreamPrimary> {
        let followed = match role {
            PrimaryOrStandby::Standby => self.instance(),
            PrimaryOrStandby::Primary => {
                let source = self.source.as_ref()?;
                Some(source).filter(|source| can_follow(self.instance(), source))?
            }
        };
        upstream_of(followed)
    }

    /// Applies `change` to the instance's record, and updates the endpoint's target to match. Emits `event` if something
    /// changed. Rereads and retries on a write conflict.
    pub(crate) async fn change(
        &self,
        host: &NodeAgentContext,
        event: Option<(&str, EventCategory)>,
        change: impl Fn(&mut Instance),
    ) -> Result<(), ReconcileError> {
        self.write(host, event, false, change).await
    }

    /// Rewrites the instance's record unchanged, to raise its revision. This fences all conditional writes still in flight,
    /// including those from before this node restarted.
    pub(crate) async fn claim(&self, host: &NodeAgentContext) -> Result<(), ReconcileError> {
        self.write(host, None, true, |_| {}).await
    }

    /// Applies `change` to the DB instance's record, and emits `draft` (a message and its category) as an event. With `insist`,
    /// both are written even if the record is unchanged.
    pub(crate) async fn write(
        &self,
        host: &NodeAgentContext,
        draft: Option<(&str, EventCategory)>,
        insist: bool,
        change: impl Fn(&mut Instance),
    ) -> Result<(), ReconcileError> {
        let written = retry(|| async {
            let read = host.catalog.read::<Instance>(self.id()).await?;
            let same =
                |r: &StoredRecord<Instance>| r.record.resource_id == self.instance().resource_id;
            let Some(read) = read.filter(same) else {
                return Ok(());
            };
            let mut record = read.record.clone();
            change(&mut record);
            let same = record == read.record;
            if same && !insist {
                return Ok(());
            }
            let mut txn = Txn::new().replace(&read, &record);
            if let Some(endpoint) = endpoint_of(host, self.id(), &record)? {
                txn = txn.put(&member_endpoint_id(self.id()), &endpoint);
            }
            let before = (self.id(), &read.record);
            let after = (self.id(), &record);
            txn = change_endpoints(txn, Some(before), Some(after));
            if let Some((message, category)) = draft {
                let now = quorate_base::UnixMillis::now();
                let (id, event) =
                    instance_event(now, &host.config.owner, self.id(), message, category);
                txn = txn.put(&id, &event);
            }
            host.catalog.commit(txn).await.map(|_| ())
        });
        Ok(written.await?)
    }
}

/// The parameter group of an instance, or of a Multi-AZ DB cluster; none where it is a default one.
fn group_of(view: &View, instance: &Instance) -> Result<Option<ParameterGroup>, CatalogError> {
    let name = &instance.settings.parameter_group;
    if instance.cluster.is_some() {
        let group = view.read::<ClusterParameterGroup>(name)?;
        return Ok(group.map(|group| group.record.0));
    }
    Ok(view.read::<ParameterGroup>(name)?.map(|group| group.record))
}

/// The address and epoch of an instance's primary, if it is ready for replicas to connect.
pub(crate) fn upstream_of(followed: &Instance) -> Option<UpstreamPrimary> {
    let topology = &followed.topology;
    let address = topology
        .primary_member()?
        .address
        .filter(|_| topology.is_followable())?;
    Some(UpstreamPrimary {
        address,
        lineage: lineage(followed),
    })
}

/// Whether the engine itself keeps cancel requests from ending a commit's wait for the standby.
fn guards_commits(host: &NodeAgentContext, resource_id: &str) -> bool {
    host.server_of(resource_id)
        .is_some_and(|server| server.guards_commits())
}

/// The endpoint record that the instance should have, if it differs from the stored one.
fn endpoint_of(
    host: &NodeAgentContext,
    id: &str,
    record: &Instance,
) -> Result<Option<Endpoint>, CatalogError> {
    let Some(present) = host
        .catalog
        .view()
        .read::<Endpoint>(&member_endpoint_id(id))?
    else {
        return Ok(None);
    };
    let topology = &record.topology;

    let ours = topology.primary.as_ref() == Some(&host.config.node);
    let wanted = Endpoint {
        targets: record.target().into_iter().collect(),
        epoch: topology.epoch,
        protocol: protocol_of(&record.settings.engine_version),
        draining: Vec::new(),
        direct: if ours {
            !record.program().traits().has_cancel_requests
                || guards_commits(host, &record.resource_id)
        } else {
            present.record.direct
        },
        ..present.record.clone()
    };
    Ok((wanted != present.record).then_some(wanted))
}
