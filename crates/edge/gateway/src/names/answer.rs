//! Answers one DNS query.

use hickory_proto::op::{Message, MessageType, Metadata, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::{A, AAAA, SOA};
use hickory_proto::rr::{DNSClass, Name, RData, Record, RecordType};
use quorate_control::NAME_DOMAINS;

use super::known::Names;

/// The DNS TTL of an address, in seconds.
const TTL_S: u32 = 5;
/// The negative caching TTL, in seconds. It is short because the endpoint may soon exist.
const ABSENT_S: u32 = 1;

/// The response to a DNS message; none if it is not a query or is malformed.
pub(super) fn answer(names: &Names, request: &[u8]) -> Option<Vec<u8>> {
    let request = Message::from_vec(request).ok()?;
    if request.metadata.message_type != MessageType::Query {
        return None;
    }
    let mut response = Message::query();
    response.metadata = Metadata::response_from_request(&request.metadata);
    response.metadata.authoritative = true;
    response.queries.clone_from(&request.queries);
    response.metadata.response_code = match request.queries.as_slice() {
        _ if request.metadata.op_code != OpCode::Query => ResponseCode::NotImp,
        [query] => look_up(names, query, &mut response),
        _ => ResponseCode::FormErr,
    };
    response.to_vec().ok()
}

fn look_up(names: &Names, query: &Query, response: &mut Message) -> ResponseCode {
    let name = query.name().to_lowercase().to_ascii();
    let name = name.trim_end_matches('.');
    let is_in = |domain: &&str| {
        let above = name.strip_suffix(*domain);
        above.is_some_and(|above| above.is_empty() || above.ends_with('.'))
    };
    let Some(domain) = NAME_DOMAINS.into_iter().find(is_in) else {
        return ResponseCode::Refused;
    };
    if names.fails() {
        return ResponseCode::ServFail;
    }
    let found = names.find(name);
    let wanted = query.query_type();
    let data = match found {
        Some(std::net::IpAddr::V4(ip)) if wanted == RecordType::A => Some(RData::A(A(ip))),
        Some(std::net::IpAddr::V6(ip)) if wanted == RecordType::AAAA => Some(RData::AAAA(AAAA(ip))),
        _ => None,
    };
    if let Some(data) = data.filter(|_| query.query_class() == DNSClass::IN) {
        let record = Record::from_rdata(query.name().clone(), TTL_S, data);
        response.add_answer(record);
        return ResponseCode::NoError;
    }
    response.add_authority(authority(domain));
    if found.is_some() || name == domain {
        ResponseCode::NoError
    } else {
        ResponseCode::NXDomain
    }
}

/// The SOA record that carries the negative caching TTL.
fn authority(domain: &str) -> Record {
    let name = Name::from_ascii(format!("{domain}.")).expect("the domains are names");
    let soa = SOA::new(name.clone(), name.clone(), 1, 60, 60, 60, ABSENT_S);
    Record::from_rdata(name, ABSENT_S, RData::SOA(soa))
}
