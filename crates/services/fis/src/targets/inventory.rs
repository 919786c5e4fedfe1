//! The resources of one kind, as their service describes them.

use quorate_wire::framework::TagMap;
use serde_json::{Value, json};

use quorate_base::RegionName;

use quorate_wire::in_process_client::{
    CACHES, QueryServiceVersion, RDS, ServiceErrorResponse, at, text, texts,
};

use crate::fault_injector::TargetKind;
use crate::targets::api_client::ExperimentApiClient;

/// A resource that an FIS experiment's target may select.
#[derive(Debug, Clone, Default)]
pub(super) struct TargetCandidate {
    pub(super) id: String,
    pub(super) arn: String,
    pub(super) tags: TagMap,
    /// The resource's Availability Zones, which an FIS target's zone parameter must match.
    pub(super) zones: Vec<String>,
    /// For a global table: its other regions.
    pub(super) regions: Vec<RegionName>,
    /// The resource's description, against which filters are evaluated.
    pub(super) described: Value,
}

impl ExperimentApiClient<'_> {
    pub(super) async fn candidates(
        &self,
        kind: TargetKind,
    ) -> Result<Vec<TargetCandidate>, ServiceErrorResponse> {
        match kind {
            TargetKind::DbInstance => self.instances().await,
            TargetKind::DbCluster => self.clusters().await,
            TargetKind::ReplicationGroup => self.groups().await,
            TargetKind::GlobalTable => self.global_tables().await,
        }
    }

    /// Calls the action `Describe{item}s` of a Query API, and returns the items from all pages of its response.
    async fn describe(
        &self,
        api: QueryServiceVersion,
        item: &str,
    ) -> Result<Vec<Value>, ServiceErrorResponse> {
        let action = format!("Describe{item}s");
        let path = format!("{item}s.{item}");
        let mut page = self.client().query(api, &action, &[]).await?;
        let mut items = Vec::new();
        loop {
            items.extend(at(&page, &path).into_iter().cloned());
            let Some(marker) = page[0]["Marker"][0].as_str().map(str::to_owned) else {
                return Ok(items);
            };
            page = self
                .client()
                .query(api, &action, &[("Marker", &marker)])
                .await?;
        }
    }

    async fn instances(&self) -> Result<Vec<TargetCandidate>, ServiceErrorResponse> {
        let candidate = |described: Value| TargetCandidate {
            id: text(&described, "DBInstanceIdentifier"),
            arn: text(&described, "DBInstanceArn"),
            tags: tags(&described, "TagList.Tag"),
            zones: texts(&described, "AvailabilityZone"),
            regions: Vec::new(),
            described,
        };
        let instances = self.describe(RDS, "DBInstance").await?;
        Ok(instances.into_iter().map(candidate).collect())
    }

    async fn clusters(&self) -> Result<Vec<TargetCandidate>, ServiceErrorResponse> {
        let instances = self.instances().await?;
        let candidate = |described: Value| {
            let members = at(&described, "DBClusterMembers.DBClusterMember");
            let writer = members
                .into_iter()
                .find(|member| text(member, "IsClusterWriter") == "true")
                .map(|member| text(member, "DBInstanceIdentifier"));
            let writer = instances.iter().find(|i| Some(&i.id) == writer.as_ref());
            TargetCandidate {
                id: text(&described, "DBClusterIdentifier"),
                arn: text(&described, "DBClusterArn"),
                tags: tags(&described, "TagList.Tag"),
                zones: writer.map_or_else(Vec::new, |writer| writer.zones.clone()),
                regions: Vec::new(),
                described,
            }
        };
        let clusters = self.describe(RDS, "DBCluster").await?;
        Ok(clusters.into_iter().map(candidate).collect())
    }

    async fn groups(&self) -> Result<Vec<TargetCandidate>, ServiceErrorResponse> {
        let mut groups = Vec::new();
        for described in self.describe(CACHES, "ReplicationGroup").await? {
            let arn = text(&described, "ARN");
            let requested = [("ResourceName", arn.as_str())];
            let listed = match self
                .client()
                .query(CACHES, "ListTagsForResource", &requested)
                .await
            {
                // Skip a replication group that is being created or deleted: it has no tags to show, and no nodes to hit.
                Err(e) if is_gone(&e) || e.code.ends_with("State") => continue,
                listed => listed?,
            };
            let zones = "NodeGroups.NodeGroupMembers.PreferredAvailabilityZone";
            groups.push(TargetCandidate {
                id: text(&described, "ReplicationGroupId"),
                arn,
                tags: tags(&listed, "TagList.Tag"),
                zones: texts(&described, zones),
                regions: Vec::new(),
                described,
            });
        }
        Ok(groups)
    }

    async fn global_tables(&self) -> Result<Vec<TargetCandidate>, ServiceErrorResponse> {
        let mut tables = Vec::new();
        let mut request = json!({});
        loop {
            let page = self.client().dynamodb("ListTables", request).await?;
            for name in texts(&page, "TableNames") {
                match self.global_table(name).await {
                    Err(refused) if is_gone(&refused) => {}
                    table => tables.extend(table?),
                }
            }
            match page.get("LastEvaluatedTableName") {
                Some(last) => request = json!({ "ExclusiveStartTableName": last }),
                None => return Ok(tables),
            }
        }
    }

    /// Describes a global table as a target candidate; none for a table that is in one region only.
    async fn global_table(
        &self,
        name: String,
    ) -> Result<Option<TargetCandidate>, ServiceErrorResponse> {
        let request = json!({ "TableName": name });
        let described = self.client().dynamodb("DescribeTable", request).await?["Table"].take();
        let mut regions = texts(&described, "Replicas.RegionName");
        regions.extend(texts(&described, "GlobalTableWitnesses.RegionName"));
        let regions = regions.iter().filter_map(|region| region.parse().ok());
        let regions: Vec<RegionName> = regions.filter(|r| *r != self.region.name).collect();
        if regions.is_empty() {
            return Ok(None);
        }
        let arn = text(&described, "TableArn");
        let mut all = TagMap::new();
        let mut request = json!({ "ResourceArn": arn });
        loop {
            let page = self
                .client()
                .dynamodb("ListTagsOfResource", request.clone())
                .await?;
            all.extend(tags(&page, "Tags"));
            match page.get("NextToken") {
                Some(token) => request["NextToken"] = token.clone(),
                None => break,
            }
        }
        Ok(Some(TargetCandidate {
            id: name,
            arn,
            tags: all,
            zones: Vec::new(),
            regions,
            described,
        }))
    }
}

/// Whether a resource was deleted after it was listed.
fn is_gone(refused: &ServiceErrorResponse) -> bool {
    refused.code.contains("NotFound")
}

fn tags(tree: &Value, path: &str) -> TagMap {
    let pair = |tag: &Value| (text(tag, "Key"), text(tag, "Value"));
    at(tree, path).into_iter().map(pair).collect()
}
