//! Rules that say which parameters of a Query request name the resources that its action needs permissions on.

use crate::call_permissions::{RequiredPermission, condition_keys};
use crate::error::ParameterError;
use crate::model::OperationMetadata;
use crate::query::QueryParams;
use crate::tags::read_tags;

/// For one API action, the request parameters that name resources for authorization, each with its kind of resource.
///
/// The first parameter names the action's own resource, and stands for `*` if a request lacks it. An action without a resource has
/// none.
pub type ResourceParameterRule<Kind> = Vec<(&'static str, Kind)>;

/// Extracts the names of the resources to authorize from the request parameters that `rule` lists. Each comes with its kind of
/// resource.
pub fn mentions<'a, Kind: Copy>(
    rule: ResourceParameterRule<Kind>,
    params: &QueryParams<'a>,
    max: usize,
) -> Result<Vec<(Kind, &'a str)>, ParameterError> {
    let mut found = Vec::new();
    for (member, kind) in rule {
        let names = if found.is_empty() {
            vec![params.text_or(member, "*")]
        } else {
            params.leaves(member)
        };
        found.extend(names.into_iter().map(|name| (kind, name)));
    }
    if found.len() > max {
        return Err(ParameterError::Invalid(format!(
            "A request names at most {max} resources."
        )));
    }
    Ok(found)
}

/// Adds the request's tags as condition keys to all required permissions. Tagging at creation also requires `AddTagsToResource`.
/// `own_prefix` is the service's own key for the tags of the first permission's resource.
pub fn with_request_tags(
    needs: Vec<RequiredPermission>,
    service: &str,
    own_prefix: Option<condition_keys::TagConditionKeyPrefix>,
    action: &OperationMetadata,
    params: &QueryParams<'_>,
) -> Result<Vec<RequiredPermission>, ParameterError> {
    let tags = if action.has("Tags") {
        read_tags(params)?
    } else {
        Vec::new()
    };
    let removed = if action.has("TagKeys") {
        params.leaves("TagKeys")
    } else {
        Vec::new()
    };
    let pairs = || tags.iter().map(|tag| (&tag.key, &tag.value));
    let tagged = |need: RequiredPermission| {
        need.request_tags(pairs())
            .tags(
                condition_keys::rds::ReqTag,
                pairs().filter(|_| service == "rds"),
            )
            .key(condition_keys::aws::TagKeys, &removed)
    };
    let mut needs = Vec::from_iter(needs.into_iter().map(tagged));
    if let Some(own) = needs.first_mut().filter(|_| !tags.is_empty()) {
        if own.is_creation() {
            let prefixes = [condition_keys::aws::ResourceTag]
                .into_iter()
                .chain(own_prefix);
            *own = prefixes.fold(
                std::mem::take(own),
                RequiredPermission::created_with_request_tags,
            );
        }
        let tagging = own.for_action(format!("{service}:AddTagsToResource"));
        if tagging.action == own.action {
            needs.remove(0);
        }
        // The key tells these tags from the ones that a resource inherits, which need no permission here.
        needs.push(tagging.key(
            condition_keys::rds::TagsFromRequest,
            (service == "rds").then_some(true),
        ));
    }
    Ok(needs)
}
