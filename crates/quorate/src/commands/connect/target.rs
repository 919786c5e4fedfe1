//! Finds a resource by its name, through the APIs.

use anyhow::{Context, bail, ensure};
use serde_json::Value;

use quorate_installation::aws_api_client::{ApiClient, ApiRefusal, UnsignedRegionApiCall};
use quorate_wire::in_process_client::{at, from_xml, text};

/// A kind of resource that `connect` supports, and where its Describe response has the endpoints.
struct ConnectableResourceKind {
    prefix: &'static str,
    /// The resource's name in the API, such as `DBInstance`, whose action is `DescribeDBInstances`.
    noun: &'static str,
    id: &'static str,
    /// Paths to the writer endpoint; the first one present is used.
    writer: &'static [&'static str],
    reader: &'static [&'static str],
}

#[rustfmt::skip]
const KINDS: [ConnectableResourceKind; 5] = [
    ConnectableResourceKind { prefix: "db", noun: "DBInstance", id: "DBInstanceIdentifier", writer: &["Endpoint"], reader: &[] },
    ConnectableResourceKind { prefix: "cluster", noun: "DBCluster", id: "DBClusterIdentifier", writer: &["Endpoint"], reader: &["ReaderEndpoint"] },
    ConnectableResourceKind {
        prefix: "cache", noun: "ReplicationGroup", id: "ReplicationGroupId",
        writer: &["ConfigurationEndpoint", "NodeGroups.PrimaryEndpoint"], reader: &["NodeGroups.ReaderEndpoint"],
    },
    ConnectableResourceKind { prefix: "cache", noun: "CacheCluster", id: "CacheClusterId", writer: &["ConfigurationEndpoint", "CacheNodes.Endpoint"], reader: &[] },
    ConnectableResourceKind { prefix: "cache", noun: "ServerlessCache", id: "ServerlessCacheName", writer: &["Endpoint"], reader: &["ReaderEndpoint"] },
];

/// The database or cache that `connect` opens: its Describe response, and the chosen endpoint.
pub(super) struct ConnectTarget {
    described: Value,
    pub(super) host: String,
    pub(super) port: String,
}

impl ConnectableResourceKind {
    async fn describe(&self, api: &ApiClient, id: &str) -> anyhow::Result<Option<Value>> {
        let action = format!("Describe{}s", self.noun);
        let mut parameters = vec![(self.id, id)];
        parameters.extend((self.noun == "CacheCluster").then_some(("ShowCacheNodeInfo", "true")));
        let call = if self.prefix == "cache" {
            UnsignedRegionApiCall::caches
        } else {
            UnsignedRegionApiCall::rds
        };
        // A name that is valid in one service may be invalid in another, so treat that error as not found.
        let is_absent =
            |it: &ApiRefusal| it.code.contains("NotFound") || it.code == "InvalidParameterValue";
        let answer = match api.call(call(&action, &parameters)).await {
            Err(error) if error.downcast_ref().is_some_and(is_absent) => return Ok(None),
            answer => from_xml(str::from_utf8(&answer?)?)?,
        };
        Ok(at(&answer, &format!("{action}Result.{}s", self.noun))
            .pop()
            .cloned())
    }
}

impl ConnectTarget {
    pub(super) async fn find(
        api: &ApiClient,
        name: &str,
        wants_reader: bool,
    ) -> anyhow::Result<ConnectTarget> {
        let (prefix, id) = name.split_once(':').unwrap_or(("", name));
        ensure!(!id.is_empty(), "the name is empty");
        let mut found = Vec::new();
        for kind in KINDS
            .iter()
            .filter(|kind| ["", kind.prefix].contains(&prefix))
        {
            found.extend(
                kind.describe(api, id)
                    .await?
                    .map(|described| (kind, described)),
            );
        }
        // A replication group may share its name with the cache node that it was created from.
        found.dedup_by_key(|(kind, _)| kind.prefix);
        let (kind, described) = match &found[..] {
            [] => bail!(
                "{} has no database or cache `{name}`. `quorate status` lists them. For a DynamoDB table, use `quorate env`",
                api.region
            ),
            [one] => one.clone(),
            [(one, _), (other, _), ..] => bail!(
                "several resources have this name: say {}:{id} or {}:{id}",
                one.prefix,
                other.prefix
            ),
        };
        // Fail early: a stopped resource's endpoint would keep the client waiting, as in a failover.
        let is_stopped = |member| text(&described, member) == "stopped";
        ensure!(
            !is_stopped("Status") && !is_stopped("DBInstanceStatus"),
            "{id} is stopped"
        );
        let (paths, lack) = match wants_reader {
            true => (kind.reader, "no reader endpoint"),
            false => (kind.writer, "no endpoint yet"),
        };
        let endpoint = paths.iter().flat_map(|path| at(&described, path)).next();
        let (host, port) = match endpoint.with_context(|| format!("{id} has {lack}"))? {
            Value::String(host) => (host.clone(), text(&described, "Port")),
            endpoint => (text(endpoint, "Address"), text(endpoint, "Port")),
        };
        Ok(ConnectTarget {
            described,
            host,
            port,
        })
    }

    /// A field of the resource's Describe response, unless it is missing or empty.
    pub(super) fn member(&self, path: &str) -> Option<String> {
        Some(text(&self.described, path)).filter(|text| !text.is_empty())
    }

    pub(super) fn is(&self, flag: &str) -> bool {
        text(&self.described, flag) == "true"
    }

    /// The master user's password, if RDS manages it. A cluster's instance uses the cluster's password, and a replica that of its
    /// source.
    pub(super) async fn password(&self, api: &ApiClient) -> anyhow::Result<Option<String>> {
        if let Some(arn) = self.member("MasterUserSecret.SecretArn") {
            let answer: Value = serde_json::from_slice(
                &api.call(UnsignedRegionApiCall::secret_value(&arn)).await?,
            )?;
            return Ok(Some(text(
                &serde_json::from_str(&text(&answer, "SecretString"))?,
                "password",
            )));
        }
        let cluster = self
            .member("DBInstanceIdentifier")
            .and(self.member("DBClusterIdentifier"));
        let source = self
            .member("ReadReplicaSourceDBInstanceIdentifier")
            .filter(|id| !id.starts_with("arn:"));
        match cluster
            .map(|id| format!("cluster:{id}"))
            .or(source.map(|id| format!("db:{id}")))
        {
            Some(holder) => {
                Box::pin(
                    ConnectTarget::find(api, &holder, false)
                        .await?
                        .password(api),
                )
                .await
            }
            None => Ok(None),
        }
    }
}
