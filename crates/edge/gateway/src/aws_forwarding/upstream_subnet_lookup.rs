//! Looks up the zones and VPCs of subnets at the upstream EC2 endpoint.

use http::Request;
use http::header::CONTENT_TYPE;
use serde::Deserialize;

use quorate_base::{BoxedFuture, RegionName};
use quorate_wire::sigv4::CredentialScope;
use quorate_wire::subnet_group_layout::{Subnet, SubnetSource};

use super::aws_call_forwarder::AwsCallForwarder;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct UpstreamSubnetsResponse {
    #[serde(default)]
    subnet_set: Ec2SubnetListXml,
}

#[derive(Default, Deserialize)]
struct Ec2SubnetListXml {
    #[serde(default)]
    item: Vec<UpstreamEc2Subnet>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct UpstreamEc2Subnet {
    subnet_id: String,
    availability_zone: String,
    vpc_id: String,
}

impl SubnetSource for AwsCallForwarder {
    fn describe<'a>(
        &'a self,
        region: &'a RegionName,
        ids: &'a [&'a str],
    ) -> BoxedFuture<'a, Result<Vec<Subnet>, String>> {
        // Query by filter, which ignores unknown subnet ids. The parameter `SubnetId` would fail on them.
        let form = form_urlencoded::Serializer::new(String::new())
            .extend_pairs([
                ("Action", "DescribeSubnets"),
                ("Version", "2016-11-15"),
                ("Filter.1.Name", "subnet-id"),
            ])
            .extend_pairs(
                (1..)
                    .zip(ids)
                    .map(|(number, id)| (format!("Filter.1.Value.{number}"), id)),
            )
            .finish();
        let request = Request::post("/")
            .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
            .body(());
        let (parts, ()) = request.expect("the request is constant").into_parts();
        let scope = CredentialScope {
            access_key: String::new(),
            day: String::new(),
            region: region.to_string(),
            service: String::from("ec2"),
        };
        Box::pin(async move {
            let answer = self
                .ask(&scope, parts, form.into())
                .await
                .map_err(|error| error.message)?;
            let text = String::from_utf8_lossy(answer.body());
            let described: Option<UpstreamSubnetsResponse> = quick_xml::de::from_str(&text)
                .ok()
                .filter(|_| answer.status().is_success());
            let described = described.ok_or_else(|| format!("The endpoint to which ec2 is forwarded did not describe the subnets: {text:.300}"))?;
            let subnet = |item: UpstreamEc2Subnet| {
                let zone = item.availability_zone.parse().map_err(|error| {
                    format!("The zone of {} is not supported: {error}", item.subnet_id)
                })?;
                Ok(Subnet {
                    id: item.subnet_id,
                    zone,
                    vpc: item.vpc_id,
                })
            };
            described.subnet_set.item.into_iter().map(subnet).collect()
        })
    }
}
