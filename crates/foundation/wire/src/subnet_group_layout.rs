//! The subnets of RDS's and ElastiCache's subnet groups. They are only recorded, because a Quorate region has one network.

use quorate_base::{BoxedFuture, RegionName, ZoneName};

const SUBNET_CHARS_MAX: usize = 255;
/// The VPC id reported for subnets that the upstream EC2 endpoint does not know.
pub const OWN_VPC: &str = "vpc-quorate";

/// A subnet as EC2 describes it.
#[derive(Debug, Clone)]
pub struct Subnet {
    /// The subnet's id, EC2's `SubnetId`.
    pub id: String,
    /// The subnet's zone, which Quorate's region may lack.
    pub zone: ZoneName,
    /// `VpcId`.
    pub vpc: String,
}

/// A source of subnet descriptions: the upstream endpoint to which EC2 calls are forwarded.
pub trait SubnetSource: Send + Sync {
    /// Looks up subnets by id at the upstream EC2 endpoint, and omits unknown ones. An error is a message for the API's client.
    fn describe<'a>(
        &'a self,
        region: &'a RegionName,
        ids: &'a [&'a str],
    ) -> BoxedFuture<'a, Result<Vec<Subnet>, String>>;
}

/// The subnets of a subnet group, with their zones and their VPC.
#[derive(Debug, Clone)]
pub struct SubnetGroupSubnets {
    /// The subnet ids, each with its zone.
    pub subnets: Vec<(String, ZoneName)>,
    /// The subnets' VPC; none means [`OWN_VPC`].
    pub vpc: Option<String>,
}

/// Assigns each subnet a zone: its known one, or the one that its id ends with. The others get the zones round-robin.
///
/// # Errors
/// The first id that is not a valid subnet id, or whose subnet is in another VPC than the others.
pub fn spread(
    ids: &[&str],
    zones: &[ZoneName],
    known: &[Subnet],
) -> Result<SubnetGroupSubnets, String> {
    let mut in_turn = zones.iter().cycle();
    let mut subnets = Vec::new();
    let mut vpc = None;
    for &id in ids {
        let allowed = |c: char| c.is_ascii_alphanumeric() || c == '-';
        if id.is_empty() || id.len() > SUBNET_CHARS_MAX || !id.chars().all(allowed) {
            return Err(id.to_owned());
        }
        let found = known.iter().find(|subnet| subnet.id == id);
        if found.is_some_and(|subnet| *vpc.get_or_insert(subnet.vpc.clone()) != subnet.vpc) {
            return Err(format!("{id} (in another VPC)"));
        }
        let named = zones.iter().find(|zone| id.ends_with(zone.as_str()));
        let given = found.map(|subnet| &subnet.zone).or(named);
        let is_repeated = subnets.iter().any(|(other, _)| other == id);
        if !is_repeated && let Some(zone) = given.or_else(|| in_turn.next()) {
            subnets.push((id.to_owned(), zone.clone()));
        }
    }
    Ok(SubnetGroupSubnets { subnets, vpc })
}

/// The subnets of the default group.
#[must_use]
pub fn one_in_each(zones: &[ZoneName]) -> Vec<(String, ZoneName)> {
    let subnet = |zone: &ZoneName| (format!("subnet-{zone}"), zone.clone());
    zones.iter().map(subnet).collect()
}
