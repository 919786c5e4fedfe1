//! Tables that say which members of a Query request name the resources that its action is judged on.

use crate::access::{Need, is_among};
use crate::error::InputError;
use crate::query::Params;
use crate::tags::read_tags;

/// Some actions, and their members as `Member=kind`. `Member=kind>Action` is judged as another action.
/// The first member is the action's own resource, and stands for `*` where a request lacks it.
pub type Rule = (&'static str, &'static str);

/// A resource as a request names it.
#[derive(Debug, Clone, Copy)]
pub struct Mention<'a> {
    /// The action that is judged on it.
    pub action: &'a str,
    /// Its kind in the rule. Empty for an action that has no resource.
    pub kind: &'static str,
    /// The member's value.
    pub name: &'a str,
}

/// The resources that a request names; none if its action has no rule.
#[must_use]
pub fn mentions<'a>(rules: &[Rule], action: &'a str, params: &Params<'a>) -> Vec<Mention<'a>> {
    let rules = rules
        .iter()
        .filter(|(actions, _)| is_among(action, actions));
    let mut found = Vec::new();
    for entry in rules.flat_map(|(_, members)| members.split(' ')) {
        let (member, kind) = entry.split_once('=').unwrap_or_default();
        let (kind, action) = kind.split_once('>').unwrap_or((kind, action));
        let names = if found.is_empty() {
            vec![params.text_or(member, "*")]
        } else {
            params.leaves(member)
        };
        found.extend(names.into_iter().map(|name| Mention { action, kind, name }));
    }
    found
}

/// Adds the request's tags to all needs. Tags at creation also need `AddTagsToResource`.
///
/// # Errors
/// The tags cannot be read.
pub fn with_request_tags(
    mut needs: Vec<Need>,
    service: &str,
    action: &str,
    params: &Params<'_>,
) -> Result<Vec<Need>, InputError> {
    let takes_tags = ["AddTags", "Copy", "Create", "Restore"]
        .iter()
        .any(|verb| action.starts_with(verb));
    let tags = if takes_tags {
        read_tags(params)?
    } else {
        Vec::new()
    };
    let removed = if action == "RemoveTagsFromResource" {
        params.leaves("TagKeys")
    } else {
        Vec::new()
    };
    if let Some(own) = needs.first().filter(|_| !tags.is_empty()) {
        needs.push(own.for_action(format!("{service}:AddTagsToResource")));
    }
    let pairs = || tags.iter().map(|tag| (&tag.key, &tag.value));
    let tagged = |need: Need| {
        need.request_tags(pairs())
            .tags(&format!("{service}:req-tag"), pairs())
            .key("aws:TagKeys", &removed)
    };
    Ok(needs.into_iter().map(tagged).collect())
}
