//! Answers one DNS query.

use std::net::IpAddr;

use hickory_proto::op::{Edns, Message, MessageType, Metadata, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::{A, AAAA, NS, SOA};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use quorate_control::NAME_DOMAINS;

use super::name_table::DnsNameTable;
use crate::relay::{DnsZonesSnapshot, name_server};

/// The DNS TTL of an address, in seconds.
const TTL_S: u32 = 5;
/// The TTL of an address that a failover changes.
const CHANGING_TTL_S: u32 = 2;
const NAME_SERVER_TTL_S: u32 = 60;
/// The negative caching TTL, in seconds. It is short because the endpoint may soon exist.
const ABSENT_S: u32 = 1;

/// The response to a DNS message; none if it is not a query or is malformed.
pub(super) fn answer(names: &DnsNameTable, request: &[u8]) -> Option<Vec<u8>> {
    let request = Message::from_vec(request).ok()?;
    if request.metadata.message_type != MessageType::Query {
        return None;
    }
    let mut response = Message::query();
    response.metadata = Metadata::response_from_request(&request.metadata);
    response.metadata.authoritative = true;
    response.queries.clone_from(&request.queries);
    response.edns = request.edns.as_ref().map(|_| Edns::new());
    response.metadata.response_code = match request.queries.as_slice() {
        _ if request.metadata.op_code != OpCode::Query => ResponseCode::NotImp,
        [query] => look_up(names, query, &mut response),
        _ => ResponseCode::FormErr,
    };
    response.to_vec().ok()
}

fn is_within(name: &str, domain: &str) -> bool {
    let above = name.strip_suffix(domain);
    above.is_some_and(|above| above.is_empty() || above.ends_with('.'))
}

fn look_up(names: &DnsNameTable, query: &Query, response: &mut Message) -> ResponseCode {
    let name = query.name().to_lowercase().to_ascii();
    let name = name.trim_end_matches('.');
    let Some(domain) = NAME_DOMAINS.into_iter().find(|it| is_within(name, it)) else {
        return ResponseCode::Refused;
    };
    let zones = names.served();
    let zone = DnsZone::of(name, domain, &zones);
    let found = names.find(&zones, name);
    // A resolver that gets this error asks another gateway.
    if names.fails() || (names.is_out_of_touch() && found.is_none_or(|it| !it.is_certain)) {
        return ResponseCode::ServFail;
    }
    let ttl = if found.is_some_and(|it| it.may_change) {
        CHANGING_TTL_S
    } else {
        TTL_S
    };
    let is_apex = name == zone.name && name != domain;
    let data = match (query.query_type(), found.map(|it| it.address)) {
        _ if query.query_class() != DNSClass::IN => Vec::new(),
        (RecordType::A, Some(IpAddr::V4(ip))) => vec![(ttl, RData::A(A(ip)))],
        (RecordType::AAAA, Some(IpAddr::V6(ip))) => vec![(ttl, RData::AAAA(AAAA(ip)))],
        (RecordType::SOA, _) if is_apex => vec![(ABSENT_S, zone.authority())],
        (RecordType::NS, _) if is_apex => {
            let servers = zone.servers.iter().map(|it| RData::NS(NS(absolute(it))));
            servers.map(|it| (NAME_SERVER_TTL_S, it)).collect()
        }
        _ => Vec::new(),
    };
    if !data.is_empty() {
        let record = |(ttl, data)| Record::from_rdata(query.name().clone(), ttl, data);
        response.add_answers(data.into_iter().map(record));
        return ResponseCode::NoError;
    }
    response.add_authority(Record::from_rdata(
        absolute(&zone.name),
        ABSENT_S,
        zone.authority(),
    ));
    // Resolvers ask for each parent of a name, and take "no such name" to hold for all below it (RFC 8020).
    if found.is_some() || name == zone.name || zones.names.keys().any(|it| is_within(it, name)) {
        ResponseCode::NoError
    } else {
        ResponseCode::NXDomain
    }
}

/// The zone that a name lies in: a region's, or else the whole domain.
struct DnsZone {
    name: String,
    servers: Vec<String>,
}

impl DnsZone {
    fn of(name: &str, domain: &str, zones: &DnsZonesSnapshot) -> DnsZone {
        let regional = zones.name_servers.iter().map(|(region, servers)| DnsZone {
            name: format!("{region}.{domain}"),
            servers: servers.iter().map(|it| name_server(region, *it)).collect(),
        });
        let found = regional
            .into_iter()
            .find(|zone| is_within(name, &zone.name));
        found.unwrap_or_else(|| DnsZone {
            name: domain.to_owned(),
            servers: Vec::new(),
        })
    }

    /// The SOA record's data, which carries the negative caching TTL.
    fn authority(&self) -> RData {
        let primary = absolute(self.servers.first().unwrap_or(&self.name));
        RData::SOA(SOA::new(
            primary,
            absolute(&self.name),
            1,
            60,
            60,
            60,
            ABSENT_S,
        ))
    }
}

fn absolute(name: &str) -> Name {
    Name::from_ascii(format!("{name}.")).expect("domains, regions and addresses make valid labels")
}
