//! Users' access keys, which are their only credentials.

use quorate_wire::model::OperationEnum;
use quorate_wire::xml::XmlElement;

use crate::account_snapshot::AccountSnapshot;
use crate::api::request_context::{IamRequest, XmlActionResult};
use crate::error::{IamError, require, within};
use crate::model::IamEntity;

fn shape(element: &'static str, user: &IamEntity, id: &str) -> XmlElement {
    let key = &user.keys[id];
    let status = if key.is_active { "Active" } else { "Inactive" };
    XmlElement::new(element)
        .field("UserName", &user.name)
        .field("AccessKeyId", id)
        .field("Status", status)
        .field("CreateDate", key.created_at)
}

fn missing(id: &str) -> IamError {
    IamError::NotFound("access key", id.to_owned())
}

pub(super) fn create(request: &IamRequest<'_>, account: &mut AccountSnapshot) -> XmlActionResult {
    let mut user = request.own_entity(account)?;
    let id = user.add_key();
    within(user.keys.len(), "AccessKeysPerUser", 2)?;
    let answer = shape("AccessKey", &user, &id).field("SecretAccessKey", &user.keys[&id].secret);
    account.put(user);
    Ok(vec![answer])
}

pub(super) fn list(request: &IamRequest<'_>, account: &mut AccountSnapshot) -> XmlActionResult {
    let user = request.entity(account)?;
    request.page(
        "AccessKeyMetadata",
        user.keys.keys().map(|id| (id, shape("member", user, id))),
    )
}

pub(super) fn update(request: &IamRequest<'_>, account: &mut AccountSnapshot) -> XmlActionResult {
    let id = request.input.access_key_id.required_text()?;
    let status = request.input.status.required_text()?;
    require(
        ["Active", "Inactive"].contains(&status),
        "Status must be Active or Inactive.",
    )?;
    request.edit(account, |user| {
        let key = user.keys.get_mut(id).ok_or_else(|| missing(id))?;
        key.is_active = status == "Active";
        key.deactivations += u64::from(!key.is_active);
        Ok(())
    })
}

pub(super) fn delete(request: &IamRequest<'_>, account: &mut AccountSnapshot) -> XmlActionResult {
    let id = request.input.access_key_id.required_text()?;
    request.edit(account, |user| {
        user.keys.remove(id).map(drop).ok_or_else(|| missing(id))
    })
}

/// Lists credentials other than access keys. None can be created here, but Terraform lists them before it deletes a user or a
/// role.
pub(super) fn list_other_credentials(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    if request.name().is_ok() {
        request.entity(account)?;
    }
    let list = request
        .action
        .name()
        .trim_start_matches("List")
        .trim_start_matches("Signing")
        .trim_end_matches("ForRole");
    Ok(vec![
        XmlElement::new(list.to_owned()),
        XmlElement::text("IsTruncated", false),
    ])
}

pub(super) fn no_login_profile(
    request: &IamRequest<'_>,
    account: &mut AccountSnapshot,
) -> XmlActionResult {
    Err(IamError::NotFound(
        "login profile",
        request.entity(account)?.name.clone(),
    ))
}
