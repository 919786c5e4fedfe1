//! Maps IAM's API actions to their handlers.

use crate::account_snapshot::AccountSnapshot;
use crate::api::model::Op;
use crate::api::request_context::{IamRequest, XmlActionResult};
use crate::api::{access_keys, entities, policies, simulate};

type ActionHandler = fn(&IamRequest<'_>, &mut AccountSnapshot) -> XmlActionResult;

pub(super) fn handler(action: Op) -> ActionHandler {
    match action {
        Op::CreateUser | Op::CreateGroup | Op::CreateRole | Op::CreatePolicy => entities::create,
        Op::GetUser | Op::GetGroup | Op::GetRole | Op::GetPolicy => entities::get,
        Op::ListUsers | Op::ListGroups | Op::ListRoles | Op::ListPolicies => entities::list,
        Op::DeleteUser | Op::DeleteGroup | Op::DeleteRole | Op::DeletePolicy => entities::delete,
        Op::UpdateUser | Op::UpdateGroup => entities::rename,
        Op::UpdateRole | Op::UpdateRoleDescription => entities::update_role,
        Op::TagUser | Op::TagRole | Op::TagPolicy => entities::tag,
        Op::UntagUser | Op::UntagRole | Op::UntagPolicy => entities::untag,
        Op::ListUserTags | Op::ListRoleTags | Op::ListPolicyTags => entities::list_tags,
        Op::AddUserToGroup | Op::RemoveUserFromGroup => entities::change_membership,
        Op::ListGroupsForUser => entities::list_groups_of,
        Op::UpdateAssumeRolePolicy => policies::put_trust,
        Op::PutUserPolicy | Op::PutGroupPolicy | Op::PutRolePolicy => policies::put_inline,
        Op::GetUserPolicy | Op::GetGroupPolicy | Op::GetRolePolicy => policies::get_inline,
        Op::DeleteUserPolicy | Op::DeleteGroupPolicy | Op::DeleteRolePolicy => {
            policies::delete_inline
        }
        Op::ListUserPolicies | Op::ListGroupPolicies | Op::ListRolePolicies => {
            policies::list_inline
        }
        Op::AttachUserPolicy | Op::AttachGroupPolicy | Op::AttachRolePolicy => policies::attach,
        Op::DetachUserPolicy | Op::DetachGroupPolicy | Op::DetachRolePolicy => policies::detach,
        Op::ListAttachedUserPolicies
        | Op::ListAttachedGroupPolicies
        | Op::ListAttachedRolePolicies => policies::list_attached,
        Op::ListEntitiesForPolicy => policies::list_holders,
        Op::PutUserPermissionsBoundary | Op::PutRolePermissionsBoundary => policies::put_boundary,
        Op::DeleteUserPermissionsBoundary | Op::DeleteRolePermissionsBoundary => {
            policies::delete_boundary
        }
        Op::CreatePolicyVersion => policies::create_version,
        Op::GetPolicyVersion => policies::get_version,
        Op::ListPolicyVersions => policies::list_versions,
        Op::DeletePolicyVersion => policies::delete_version,
        Op::SetDefaultPolicyVersion => policies::set_default_version,
        Op::CreateAccessKey => access_keys::create,
        Op::ListAccessKeys => access_keys::list,
        Op::UpdateAccessKey => access_keys::update,
        Op::DeleteAccessKey => access_keys::delete,
        Op::ListMFADevices | Op::ListVirtualMFADevices | Op::ListSSHPublicKeys => {
            access_keys::list_other_credentials
        }
        Op::ListSigningCertificates | Op::ListServiceSpecificCredentials => {
            access_keys::list_other_credentials
        }
        Op::ListInstanceProfilesForRole => access_keys::list_other_credentials,
        Op::GetLoginProfile | Op::DeleteLoginProfile => access_keys::no_login_profile,
        Op::SimulateCustomPolicy | Op::SimulatePrincipalPolicy => simulate::simulate,
    }
}
