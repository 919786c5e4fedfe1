//! One request, the entity that it names, and the parts of answers that handlers share.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use http::Response;

use quorate_policy::{Kind as PolicyKind, Policy, Principal};
use quorate_wire::error::FrontDoorError;
use quorate_wire::query::{Form, Params, QueryError};
use quorate_wire::query_response;
use quorate_wire::service::Call;
use quorate_wire::sigv4::session_token;
use quorate_wire::tags::read_tags;
use quorate_wire::xml::Element;

use crate::account::Account;
use crate::directory::{AccessKey, Directory};
use crate::error::{IamError, Result, require, within};
use crate::model::{Entity, Kind};

pub(super) type Reply = Result<Vec<Element>>;

pub(super) struct Request<'a> {
    pub(super) action: &'a str,
    pub(super) params: Params<'a>,
    pub(super) caller: Arc<AccessKey>,
    /// The kind of entity that the action is judged on.
    pub(super) kind: Kind,
}

impl<'a> Request<'a> {
    /// With `is_for_tests`, an unknown key is an administrator's.
    pub(super) fn read(
        directory: &Directory,
        is_for_tests: bool,
        call: &Call,
        form: &'a Form,
    ) -> Result<Request<'a>> {
        let params = form.root();
        let action = params.text("Action").ok_or(QueryError::MissingAction)?;
        let caller = match directory.find(
            &call.access_key,
            session_token(&call.target, &call.headers).as_deref(),
        ) {
            Err(_) if is_for_tests => AccessKey::unchecked(&call.access_key, &call.account),
            found => found?,
        };
        let kind = match action {
            _ if action.ends_with("ForUser") => Kind::User,
            _ if action.contains("Group") => Kind::Group,
            _ if action.contains("Role") => Kind::Role,
            _ if action.contains("Polic") && !action.contains("User") => Kind::Policy,
            _ => Kind::User,
        };
        Ok(Request {
            action,
            params,
            caller,
            kind,
        })
    }

    /// The name of the entity, or a policy's ARN. Some actions are about the caller if they name no user.
    pub(super) fn name(&self) -> Result<&str> {
        let is_by_arn = self.kind == Kind::Policy && self.action != "CreatePolicy";
        let given = self.params.required(if is_by_arn {
            "PolicyArn"
        } else {
            self.kind.words().name
        });
        match &self.caller.rights.principal {
            Principal::User(own)
                if self.action == "GetUser" || self.action.contains("AccessKey") =>
            {
                Ok(given.unwrap_or(own))
            }
            _ => Ok(given?),
        }
    }

    pub(super) fn entity<'e>(&self, account: &'e Account) -> Result<&'e Entity> {
        match self.kind {
            Kind::Policy => account.by_arn(Kind::Policy, self.name()?),
            kind => account.get(kind, self.name()?),
        }
    }

    /// A copy of the entity that is to be changed.
    pub(super) fn own_entity(&self, account: &Account) -> Result<Entity> {
        match self.entity(account)? {
            entity if entity.account == "aws" => Err(IamError::Denied(
                "Cannot change policies outside your own account.".into(),
            )),
            entity => Ok(entity.clone()),
        }
    }

    pub(super) fn edit(
        &self,
        account: &mut Account,
        change: impl FnOnce(&mut Entity) -> Result<()>,
    ) -> Reply {
        let mut entity = self.own_entity(account)?;
        change(&mut entity)?;
        account.put(entity);
        Ok(Vec::new())
    }

    pub(super) fn tags(&self) -> Result<BTreeMap<String, String>> {
        let tags = read_tags(&self.params)?;
        let is_repeated = |at: usize| {
            tags[..at]
                .iter()
                .any(|other| other.key.eq_ignore_ascii_case(&tags[at].key))
        };
        require(
            !(0..tags.len()).any(is_repeated),
            "Duplicate tag keys found. Please note that Tag keys are case insensitive.",
        )?;
        Ok(tags.into_iter().map(|tag| (tag.key, tag.value)).collect())
    }

    /// A policy that can be judged.
    pub(super) fn document(
        &self,
        member: &str,
        kind: PolicyKind,
        size_max: usize,
    ) -> Result<String> {
        let text = self.params.required(member)?;
        Policy::parse(text, kind)?;
        within(size_of_policy(text), "PolicySize", size_max)?;
        Ok(text.to_owned())
    }

    /// One page of a list. The marker is the key of the last item, so it outlives a deletion.
    pub(super) fn page(
        &self,
        list: &'static str,
        items: impl IntoIterator<Item = (impl ToString, Element)>,
    ) -> Reply {
        let size = self.params.integer("MaxItems")?.unwrap_or(100);
        require(
            (1..=1_000).contains(&size),
            "MaxItems must be from 1 to 1000.",
        )?;
        let all = BTreeMap::from_iter(items.into_iter().map(|(key, item)| (key.to_string(), item)));
        let mut rest = all
            .into_iter()
            .filter(|(key, _)| Some(key.as_str()) > self.params.text("Marker"));
        let page = Vec::from_iter(rest.by_ref().take(size as usize));
        let marker = rest
            .next()
            .and(page.last())
            .map(|(key, _)| Element::text("Marker", key));
        let head = [
            Element::list(list, page, |(_, item)| item),
            Element::text("IsTruncated", marker.is_some()),
        ];
        Ok(head.into_iter().chain(marker).collect())
    }
}

/// IAM does not count white space.
pub(super) fn size_of_policy(text: &str) -> usize {
    text.chars().filter(|c| !c.is_whitespace()).count()
}

/// IAM answers with documents in URL encoding.
pub(super) fn encoded(document: &str) -> String {
    String::from_iter(form_urlencoded::byte_serialize(document.as_bytes())).replace('+', "%20")
}

pub(super) fn failure(
    namespace: &'static str,
    request_id: &str,
    error: &FrontDoorError,
) -> Response<Bytes> {
    query_response::failure(
        error.status,
        error.code,
        &error.message,
        namespace,
        request_id,
    )
}
