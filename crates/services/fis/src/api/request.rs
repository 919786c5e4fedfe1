//! What all operations share: routes, bodies, client tokens, pages and dates.

use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use quorate_base::{AccountId, UnixMillis};
use quorate_control::{Record, Stored};
use quorate_wire::service::Call;

use crate::experiment::digest;
use crate::refusal::{Refusal, require};
use crate::region::FisRegion;

const PAGE_ITEMS_MAX: usize = 100;

/// Method, path with `*` for the name of a resource, and operation.
const ROUTES: [(&str, &str, &str); 17] = [
    ("POST", "/experimentTemplates", "CreateExperimentTemplate"),
    ("GET", "/experimentTemplates", "ListExperimentTemplates"),
    ("GET", "/experimentTemplates/*", "GetExperimentTemplate"),
    (
        "PATCH",
        "/experimentTemplates/*",
        "UpdateExperimentTemplate",
    ),
    (
        "DELETE",
        "/experimentTemplates/*",
        "DeleteExperimentTemplate",
    ),
    ("POST", "/experiments", "StartExperiment"),
    ("GET", "/experiments", "ListExperiments"),
    ("GET", "/experiments/*", "GetExperiment"),
    ("DELETE", "/experiments/*", "StopExperiment"),
    (
        "GET",
        "/experiments/*/resolvedTargets",
        "ListExperimentResolvedTargets",
    ),
    ("GET", "/actions", "ListActions"),
    ("GET", "/actions/*", "GetAction"),
    ("GET", "/targetResourceTypes", "ListTargetResourceTypes"),
    ("GET", "/targetResourceTypes/*", "GetTargetResourceType"),
    ("GET", "/tags/*", "ListTagsForResource"),
    ("POST", "/tags/*", "TagResource"),
    ("DELETE", "/tags/*", "UntagResource"),
];

/// One call, read.
pub(super) struct Request<'a> {
    pub(super) region: &'a Arc<FisRegion>,
    pub(super) account: &'a AccountId,
    /// Empty when the call matches no route.
    pub(super) operation: &'static str,
    /// The id or ARN in the path.
    pub(super) name: String,
    query: Vec<(String, String)>,
    /// Always an object.
    pub(super) body: Value,
}

impl<'a> Request<'a> {
    pub(super) fn read(region: &'a Arc<FisRegion>, call: &'a Call) -> Result<Self, Refusal> {
        let (path, query) = call.target.split_once('?').unwrap_or((&call.target, ""));
        let mut parts: Vec<&str> = path.split('/').collect();
        let name = parts.get_mut(2).map(|part| std::mem::replace(part, "*"));
        let name = format!("={}", name.unwrap_or_default());
        let name = form_urlencoded::parse(name.as_bytes()).next();
        let pattern = parts.join("/");
        let mut routes = ROUTES.iter();
        let route = routes.find(|route| route.0 == call.method.as_str() && route.1 == pattern);
        let body = if call.body.is_empty() {
            json!({})
        } else {
            serde_json::from_slice(&call.body).map_err(malformed)?
        };
        require(body.is_object(), || {
            String::from("The request body must be a JSON object.")
        })?;
        let query = form_urlencoded::parse(query.as_bytes());
        Ok(Request {
            region,
            account: &call.account,
            operation: route.map_or("", |route| route.2),
            name: name.map_or_else(String::new, |(_, name)| name.into_owned()),
            query: query.into_owned().collect(),
            body,
        })
    }

    /// The values of a parameter of the query string.
    pub(super) fn query(&self, name: &str) -> Vec<&str> {
        let named = self.query.iter().filter(|(key, _)| key == name);
        named.map(|(_, value)| value.as_str()).collect()
    }

    /// A field of the body that may be missing.
    pub(super) fn field<T: DeserializeOwned + Default>(&self, name: &str) -> Result<T, Refusal> {
        let read: Option<T> = parse(self.body[name].clone())?;
        Ok(read.unwrap_or_default())
    }

    pub(super) fn arn(&self, kind: &str, id: &str) -> String {
        self.region
            .arn("fis", self.account, &format!("{kind}/{id}"))
    }

    /// The id of what the request creates, and the request's digest. The id follows from the client token, so that two
    /// attempts meet at one key of the catalog.
    pub(super) fn identity(&self, prefix: &str) -> Result<(String, String), Refusal> {
        let token: String = self.field("clientToken")?;
        require(!token.is_empty(), || {
            String::from("The request needs a clientToken.")
        })?;
        let id = digest(&format!("{prefix} {} {token}", self.region.name));
        Ok((format!("{prefix}{id}"), digest(&self.body.to_string())))
    }

    /// A record, or a refusal that says how to list those that exist.
    pub(super) async fn find<R: Record>(&self, what: &str, id: &str) -> Result<Stored<R>, Refusal> {
        self.region.catalog.read(id).await?.ok_or_else(|| {
            Refusal::NotFound(format!(
                "The {what} '{id}' does not exist in {}. `aws fis list-{}s` shows those that do.",
                self.region.name,
                what.replace(' ', "-")
            ))
        })
    }

    /// One page of items, in the order of their keys. The token is the last key, so it outlives a deletion.
    pub(super) fn page(
        &self,
        list: &str,
        mut items: Vec<(String, Value)>,
    ) -> Result<Value, Refusal> {
        let size = match self.query("maxResults").first() {
            Some(text) => text.parse().unwrap_or(0),
            None => PAGE_ITEMS_MAX,
        };
        require((1..=PAGE_ITEMS_MAX).contains(&size), || {
            format!("The maxResults must be from 1 to {PAGE_ITEMS_MAX}.")
        })?;
        if let Some(token) = self.query("nextToken").first() {
            let after = hex::decode(token).map_err(|_| {
                Refusal::Invalid(String::from("The nextToken is not one that FIS gave."))
            })?;
            items.retain(|(key, _)| key.as_bytes() > after.as_slice());
        }
        items.sort_by(|a, b| a.0.cmp(&b.0));
        let token = (items.len() > size).then(|| hex::encode(&items[size - 1].0));
        let items: Vec<Value> = items.into_iter().take(size).map(|item| item.1).collect();
        Ok(with(json!({ list: items }), json!({ "nextToken": token })))
    }
}

pub(super) fn parse<T: DeserializeOwned>(value: Value) -> Result<T, Refusal> {
    serde_json::from_value(value).map_err(malformed)
}

fn malformed(error: serde_json::Error) -> Refusal {
    Refusal::Invalid(format!("The request cannot be read: {error}."))
}

/// Refuses a client token that came before with another request.
pub(super) fn require_same(first: &str, again: &str) -> Result<(), Refusal> {
    if first == again {
        return Ok(());
    }
    Err(Refusal::Conflict(String::from(
        "The clientToken was used before, with other parameters.",
    )))
}

/// An object with the fields of another one, but for those that are null.
pub(super) fn with(mut object: Value, more: Value) -> Value {
    if let (Value::Object(fields), Value::Object(more)) = (&mut object, more) {
        fields.extend(more.into_iter().filter(|(_, value)| !value.is_null()));
    }
    object
}

/// A date as AWS's JSON has it: seconds, with thousandths.
pub(super) fn date(at: UnixMillis) -> f64 {
    at.0 as f64 / 1_000.0
}
