//! One DB proxy, with its target group and its endpoints.

use std::collections::BTreeMap;

use quorate_base::UnixMillis;
use quorate_control::Txn;
use quorate_control::{CatalogError, EndpointAddress, Record, View};
use serde::{Deserialize, Serialize};

use super::ProxyTargetDatabase;
use crate::model::Tag;
use crate::offerings::EngineProgram;

/// A DB proxy. Id in the catalog: its name, in lower case.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the others are AWS's members")]
pub struct Proxy {
    /// The DB proxy's generated id, which ends its ARN, as in `prx-0123456789abcdef0`.
    pub resource_id: String,
    pub family: ProxyEngineFamily,
    pub auth: Vec<ProxyAuth>,
    pub role_arn: String,
    pub requires_tls: bool,
    pub idle_client_timeout_s: u32,
    pub debug_logging: bool,
    pub updated_at: UnixMillis,
    pub tags: Vec<Tag>,
    pub group: ProxyTargetGroup,
    /// The proxy's endpoints, by name. One is [`Proxy::DEFAULT`].
    pub endpoints: BTreeMap<String, ProxyEndpoint>,
}

/// `ProxyEngineFamily`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum ProxyEngineFamily {
    /// MySQL and MariaDB.
    Mysql,
    /// PostgreSQL.
    Postgresql,
}

/// One user's login settings for a DB proxy: AWS's `UserAuthConfig`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "they are AWS's members")]
pub struct ProxyAuth {
    pub secret_arn: String,
    pub requires_iam: bool,
    pub client_password_type: String,
    pub description: Option<String>,
    pub user_name: Option<String>,
}

/// A proxy's only target group.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "the others are AWS's members")]
pub struct ProxyTargetGroup {
    pub resource_id: String,
    /// The resource id of the DB instance or cluster that is registered as the proxy's target. That database may since have been
    /// deleted.
    pub database: Option<String>,
    pub max_connections_percent: u32,
    pub max_idle_percent: u32,
    pub borrow_timeout_s: u32,
    pub pinning_filters: Vec<String>,
    pub init_query: String,
    pub tags: Vec<Tag>,
}

/// One endpoint of a DB proxy: an address at which the proxy accepts clients.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "they are AWS's members")]
pub struct ProxyEndpoint {
    pub resource_id: String,
    pub created_at: UnixMillis,
    pub at: EndpointAddress,
    pub is_read_only: bool,
    pub network: ProxyNetworkSettings,
    pub tags: Vec<Tag>,
}

/// A proxy endpoint's network settings. The VPC and the subnets are only stored, since a region has one network.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[allow(missing_docs, reason = "they are AWS's members")]
pub struct ProxyNetworkSettings {
    pub vpc: String,
    pub subnets: Vec<String>,
    pub security_groups: Vec<String>,
}

impl ProxyEngineFamily {
    /// The proxy engine family for an instance's or cluster's engine version.
    pub fn of_version(engine_version: &str) -> ProxyEngineFamily {
        if EngineProgram::of_version(engine_version)
            .traits()
            .greets_first
        {
            ProxyEngineFamily::Mysql
        } else {
            ProxyEngineFamily::Postgresql
        }
    }

    /// The value's name in AWS's API.
    pub fn as_str(self) -> &'static str {
        match self {
            ProxyEngineFamily::Mysql => "MYSQL",
            ProxyEngineFamily::Postgresql => "POSTGRESQL",
        }
    }

    /// The port of a DB proxy for this engine family. Clients assume it, because the API reports no port for a proxy.
    pub fn port(self) -> u16 {
        match self {
            ProxyEngineFamily::Mysql => 3306,
            ProxyEngineFamily::Postgresql => 5432,
        }
    }
}

/// Whether an id of the endpoint table is a proxy's.
pub fn is_proxy_endpoint(id: &str) -> bool {
    id.starts_with("rds-proxy")
}

impl Proxy {
    /// The name of a DB proxy's only target group, and of the endpoint that the proxy is created with.
    pub const DEFAULT: &str = "default";

    /// The id in the endpoint table of one of a proxy's endpoints.
    pub fn endpoint_id(proxy: &str, endpoint: &str) -> String {
        if endpoint == Proxy::DEFAULT {
            format!("rds-proxy:{proxy}")
        } else {
            format!("rds-proxy-endpoint:{endpoint}")
        }
    }

    /// The DB proxy's endpoints, by their ids in the catalog's endpoint table.
    pub fn listeners(&self, name: &str) -> BTreeMap<String, &ProxyEndpoint> {
        self.endpoints
            .iter()
            .map(|(endpoint, it)| (Proxy::endpoint_id(name, endpoint), it))
            .collect()
    }

    /// The database behind the proxy, if one is registered and still exists.
    pub fn database(&self, view: &View) -> Result<Option<ProxyTargetDatabase>, CatalogError> {
        self.group
            .database
            .as_ref()
            .map_or(Ok(None), |id| ProxyTargetDatabase::find(view, id))
    }

    /// Adds to `txn` that the DB proxies of the database `from` get the database `to` as their target. Both are resource ids.
    pub(crate) fn retarget(
        view: &View,
        mut txn: Txn,
        from: &str,
        to: &str,
    ) -> Result<Txn, CatalogError> {
        for mut proxy in view.lookup(from, |it: &Proxy| {
            it.group.database.as_deref() == Some(from)
        })? {
            proxy.record.group.database = Some(to.to_owned());
            txn = txn.replace(&proxy, &proxy.record);
        }
        Ok(txn)
    }

    /// The tags of the proxy, of its group or of an endpoint.
    pub fn tags_of(&mut self, kind: &str, resource_id: &str) -> Option<&mut Vec<Tag>> {
        match kind {
            "db-proxy" => (self.resource_id == resource_id).then_some(&mut self.tags),
            "target-group" => {
                (self.group.resource_id == resource_id).then_some(&mut self.group.tags)
            }
            _ => self
                .endpoints
                .values_mut()
                .find(|it| it.resource_id == resource_id)
                .map(|it| &mut it.tags),
        }
    }
}

impl Record for Proxy {
    const TABLE: &'static str = "rds/proxy";
    const VERSION: u32 = 1;

    fn index_keys(&self) -> Vec<&str> {
        Vec::from_iter(self.group.database.as_deref())
    }
}
