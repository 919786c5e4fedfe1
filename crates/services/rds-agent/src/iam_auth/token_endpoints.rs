//! The endpoints through which clients reach one database server, as the API reports them. An IAM login token must name one of
//! them.

use std::net::IpAddr;

use quorate_base::RegionName;
use quorate_control::{Catalog, CatalogError, EndpointAddress, StoredRecord, endpoint_name};
use quorate_rds::clusters::model::Cluster;
use quorate_rds::clusters::multi_az_endpoints;
use quorate_rds::clusters::record_changes::{endpoints, member_endpoint_id};
use quorate_rds::model::Instance;
use quorate_wire::tags::Tag;

/// The endpoints through which clients can reach one database server, each with its id in the catalog.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct IamLoginEndpoints {
    endpoints: Vec<(String, EndpointAddress)>,
    /// The resource id by which IAM policies name the instance, or the member's cluster.
    pub(super) resource_id: String,
    /// The tags of the same resource.
    pub(super) tags: Vec<Tag>,
}

impl IamLoginEndpoints {
    /// The endpoints that lead to the member with this resource id; none where it accepts no IAM tokens.
    pub(super) fn to(
        catalog: &Catalog,
        member: &str,
    ) -> Result<Option<IamLoginEndpoints>, CatalogError> {
        let instances = catalog.view().list::<Instance>()?;
        let found = instances.iter().find(|i| i.record.resource_id == member);
        if let Some(StoredRecord { id, record, .. }) = found {
            let own = (member_endpoint_id(id), record.endpoint);
            // Each endpoint of a Multi-AZ DB cluster may lead to any of its members.
            let further = multi_az_endpoints::endpoints(id, record).into_iter();
            let further = further.map(|(id, endpoint)| (id, endpoint.at));
            let ways = std::iter::once(own).chain(further).collect();
            return Ok(record
                .settings
                .iam_authentication
                .then_some(IamLoginEndpoints {
                    endpoints: ways,
                    resource_id: member.to_owned(),
                    tags: record.tags.clone(),
                }));
        }
        let clusters = catalog.view().list::<Cluster>()?;
        let mut clusters = clusters.iter();
        Ok(clusters
            .find_map(|cluster| IamLoginEndpoints::to_member(&cluster.id, &cluster.record, member)))
    }

    /// The endpoints that may lead to a cluster's member: its own and the cluster's, but not those of other members.
    fn to_member(id: &str, cluster: &Cluster, member: &str) -> Option<IamLoginEndpoints> {
        let mut members = cluster.members.iter();
        let (name, _) = members.find(|(_, m)| m.resource_id == member)?;
        let of_others = cluster.members.keys().filter(|other| *other != name);
        let of_others: Vec<String> = of_others.map(|other| member_endpoint_id(other)).collect();
        let ways = endpoints(id, cluster)
            .into_iter()
            .filter(|(endpoint, _)| !of_others.contains(endpoint))
            .map(|(endpoint, to)| (endpoint, to.at));
        let ways = IamLoginEndpoints {
            endpoints: ways.collect(),
            resource_id: cluster.public_id().to_owned(),
            tags: cluster.tags.clone(),
        };
        cluster.settings.iam_authentication.then_some(ways)
    }

    /// The hosts and ports that an IAM token may name. `shared` is the address of endpoints without their own, and `names` are
    /// further host names of endpoints.
    pub(super) fn token_hosts(
        &self,
        region: &RegionName,
        shared: IpAddr,
        names: &[String],
    ) -> Vec<(String, u16)> {
        let of = |(id, at): &(String, EndpointAddress)| {
            let hosts = [at.on(shared).ip().to_string()].into_iter();
            let hosts = hosts.chain(endpoint_name(region, id));
            let port = at.port;
            hosts
                .chain(names.iter().cloned())
                .map(move |host| (host, port))
                .collect::<Vec<_>>()
        };
        self.endpoints.iter().flat_map(of).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_member_is_reached_by_its_clusters_endpoints_and_its_own() {
        let mut cluster = quorate_rds::clusters::fixture::cluster(2);
        let member = cluster.members["m2"].resource_id.clone();
        assert_eq!(IamLoginEndpoints::to_member("c", &cluster, &member), None);
        cluster.settings.iam_authentication = true;
        let IamLoginEndpoints {
            endpoints: ways, ..
        } = IamLoginEndpoints::to_member("c", &cluster, &member).unwrap();
        let ids: Vec<&str> = ways.iter().map(|(id, _)| id.as_str()).collect();
        assert_eq!(ids, ["rds-cluster-ro:c", "rds-cluster:c", "rds:m2"]);
        assert_eq!(
            IamLoginEndpoints::to_member("c", &cluster, "db-OTHER"),
            None
        );
    }

    #[test]
    fn an_endpoint_has_its_address_its_name_and_the_configured_names() {
        let region = "us-east-1".parse().unwrap();
        let shared = "10.0.0.1".parse().unwrap();
        let reported = |at| {
            let ways = IamLoginEndpoints {
                endpoints: vec![(member_endpoint_id("one"), at)],
                resource_id: String::new(),
                tags: Vec::new(),
            };
            ways.token_hosts(&region, shared, &[String::from("db.example.com")])
        };
        let name = "one.quorate.us-east-1.rds.internal";
        let expected =
            |address: &str| [address, name, "db.example.com"].map(|host| (host.to_owned(), 5_432));
        assert_eq!(reported(5_432.into()), expected("10.0.0.1"));
        let own = EndpointAddress {
            host: Some("127.77.0.1".parse().unwrap()),
            port: 5_432,
        };
        assert_eq!(reported(own), expected("127.77.0.1"));
    }
}
