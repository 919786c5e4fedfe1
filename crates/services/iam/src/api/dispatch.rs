//! The table from IAM's actions to their handlers.

use crate::account::Account;
use crate::api::request::{Reply, Request};
use crate::api::{entities, keys, policies, simulate};

type Handler = fn(&Request<'_>, &mut Account) -> Reply;

pub(super) fn handler(action: &str) -> Option<Handler> {
    Some(match action {
        "CreateUser" | "CreateGroup" | "CreateRole" | "CreatePolicy" => entities::create,
        "GetUser" | "GetGroup" | "GetRole" | "GetPolicy" => entities::get,
        "ListUsers" | "ListGroups" | "ListRoles" | "ListPolicies" => entities::list,
        "DeleteUser" | "DeleteGroup" | "DeleteRole" | "DeletePolicy" => entities::delete,
        "UpdateUser" | "UpdateGroup" => entities::rename,
        "UpdateRole" | "UpdateRoleDescription" => entities::update_role,
        "TagUser" | "TagRole" | "TagPolicy" => entities::tag,
        "UntagUser" | "UntagRole" | "UntagPolicy" => entities::untag,
        "ListUserTags" | "ListRoleTags" | "ListPolicyTags" => entities::list_tags,
        "AddUserToGroup" | "RemoveUserFromGroup" => entities::change_membership,
        "ListGroupsForUser" => entities::list_groups_of,
        "UpdateAssumeRolePolicy" => policies::put_trust,
        "PutUserPolicy" | "PutGroupPolicy" | "PutRolePolicy" => policies::put_inline,
        "GetUserPolicy" | "GetGroupPolicy" | "GetRolePolicy" => policies::get_inline,
        "DeleteUserPolicy" | "DeleteGroupPolicy" | "DeleteRolePolicy" => policies::delete_inline,
        "ListUserPolicies" | "ListGroupPolicies" | "ListRolePolicies" => policies::list_inline,
        "AttachUserPolicy" | "AttachGroupPolicy" | "AttachRolePolicy" => policies::attach,
        "DetachUserPolicy" | "DetachGroupPolicy" | "DetachRolePolicy" => policies::detach,
        "ListAttachedUserPolicies" | "ListAttachedGroupPolicies" | "ListAttachedRolePolicies" => {
            policies::list_attached
        }
        "ListEntitiesForPolicy" => policies::list_holders,
        "PutUserPermissionsBoundary" | "PutRolePermissionsBoundary" => policies::put_boundary,
        "DeleteUserPermissionsBoundary" | "DeleteRolePermissionsBoundary" => {
            policies::delete_boundary
        }
        "CreatePolicyVersion" => policies::create_version,
        "GetPolicyVersion" => policies::get_version,
        "ListPolicyVersions" => policies::list_versions,
        "DeletePolicyVersion" => policies::delete_version,
        "SetDefaultPolicyVersion" => policies::set_default_version,
        "CreateAccessKey" => keys::create,
        "ListAccessKeys" => keys::list,
        "UpdateAccessKey" => keys::update,
        "DeleteAccessKey" => keys::delete,
        "ListMFADevices" | "ListVirtualMFADevices" | "ListSSHPublicKeys" => {
            keys::list_other_credentials
        }
        "ListSigningCertificates" | "ListServiceSpecificCredentials" => {
            keys::list_other_credentials
        }
        "ListInstanceProfilesForRole" => keys::list_other_credentials,
        "GetLoginProfile" | "DeleteLoginProfile" => keys::no_login_profile,
        "SimulateCustomPolicy" | "SimulatePrincipalPolicy" => simulate::simulate,
        _ => return None,
    })
}
