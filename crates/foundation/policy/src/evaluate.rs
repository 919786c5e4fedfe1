//! The decision, within one account: a Deny anywhere wins, and otherwise an Allow is needed.

use crate::allowed_resources::AllowedResources;
use crate::context::EvaluationContext;
use crate::denial::{DenyingPolicyKind, PermissionDenial};
use crate::document::{NegatableElement, Policy, PolicyDocumentKind, Statement};
use crate::evaluation_inputs::{CallerPermissions, GlobalConditionContext, NamedPolicy, Principal};
use crate::pattern::{WildcardPattern, glob, overlaps, wildcards};
use crate::required_permission::{CallerAllowRequirement, RequiredPermission, UnknownContextParts};

/// Actions that need no permission. At AWS no policy can deny them.
const FREE: [&str; 2] = ["sts:GetCallerIdentity", "sts:GetSessionToken"];

/// How specifically a statement's `Principal` matches the caller.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum PrincipalMatch {
    None,
    /// The resource policy's `Principal` names only the caller's account. That leaves the decision to the caller's identity
    /// policies.
    Account,
    /// The statement names the caller's role. Permissions boundaries and session policies still apply.
    Role,
    Caller,
}

impl CallerPermissions {
    /// Evaluates the policies for one required permission.
    ///
    /// # Errors
    /// The policies refuse it.
    pub fn evaluate(
        &self,
        need: &RequiredPermission,
        circumstances: &GlobalConditionContext<'_>,
    ) -> Result<(), PermissionDenial> {
        if self.is_root()
            || (need.unknown != UnknownContextParts::Resource
                && FREE.contains(&need.action.as_str()))
        {
            return Ok(());
        }
        let trial = PermissionEvaluator::new(self, need, circumstances);
        let by_identity = trial.allows(DenyingPolicyKind::Identity, &self.policies)?;
        let by_boundary = self.boundary.is_none()
            || trial.allows(DenyingPolicyKind::Boundary, self.boundary.as_slice())?;
        let by_session =
            self.session.is_empty() || trial.allows(DenyingPolicyKind::Session, &self.session)?;
        let mut grant = PrincipalMatch::None;
        if let Some(policy) = &need.policy {
            let layer = if policy.kind == PolicyDocumentKind::Trust {
                DenyingPolicyKind::Trust
            } else {
                DenyingPolicyKind::Resource
            };
            grant = trial.grant(layer, "of the resource", policy)?;
            if grant == PrincipalMatch::None && policy.kind != PolicyDocumentKind::Resource {
                return Err(trial.denial(layer, None));
            }
        }
        let lacking = match grant {
            PrincipalMatch::Caller => return Ok(()),
            _ if need.demand != CallerAllowRequirement::Allow => return Ok(()),
            PrincipalMatch::None | PrincipalMatch::Account if !by_identity => {
                DenyingPolicyKind::Identity
            }
            _ if !by_boundary => DenyingPolicyKind::Boundary,
            _ if !by_session => DenyingPolicyKind::Session,
            _ => return Ok(()),
        };
        Err(trial.denial(lacking, None))
    }

    /// Evaluates the policies for all permissions of a call.
    ///
    /// # Errors
    /// The first refusal.
    pub fn evaluate_all(
        &self,
        needs: &[RequiredPermission],
        circumstances: &GlobalConditionContext<'_>,
    ) -> Result<(), PermissionDenial> {
        let is_spared = |action: &str| {
            let mut sufficient = needs.iter().filter(|it| {
                it.demand == CallerAllowRequirement::Sufficient && it.action == action
            });
            sufficient.any(|it| {
                self.evaluate(
                    &it.clone().demanding(CallerAllowRequirement::Allow),
                    circumstances,
                )
                .is_ok()
            })
        };
        needs
            .iter()
            .try_for_each(|need| match self.evaluate(need, circumstances) {
                Err(denial) if denial.statement.is_none() && is_spared(&need.action) => Ok(()),
                verdict => verdict,
            })
    }

    /// Whether the caller's own policies allow an action on some resource, under some condition.
    #[must_use]
    pub fn could_allow(&self, action: &str) -> bool {
        let action = action.to_ascii_lowercase();
        let denies_all = |it: &Statement| {
            it.denies
                && it.conditions.is_empty()
                && it.resources.as_ref().is_some_and(|listed| {
                    !listed.is_negated && listed.items.iter().any(WildcardPattern::is_everything)
                })
        };
        let narrowing = [self.boundary.as_slice(), &self.session]
            .into_iter()
            .filter(|layer| !layer.is_empty());
        self.is_root()
            || narrowing.chain([self.policies.as_slice()]).all(|layer| {
                let about = || {
                    layer
                        .iter()
                        .flat_map(|(_, policy)| &policy.statements)
                        .filter(|it| {
                            it.actions
                                .items
                                .iter()
                                .any(|pattern| glob(pattern, &action))
                                != it.actions.is_negated
                        })
                };
                about().any(|it| !it.denies) && !about().any(denies_all)
            })
    }

    /// All resources on which the caller's own policies allow the action of this required permission.
    #[must_use]
    pub fn scope(
        &self,
        need: &RequiredPermission,
        circumstances: &GlobalConditionContext<'_>,
    ) -> AllowedResources {
        let trial = PermissionEvaluator::new(self, need, circumstances);
        let narrowing = [self.boundary.as_slice(), &self.session]
            .into_iter()
            .filter(|layer| !layer.is_empty());
        let mut scope = AllowedResources::default();
        for layer in narrowing.chain([self.policies.as_slice()]) {
            let mut allowed = Vec::new();
            for statement in layer.iter().flat_map(|(_, policy)| &policy.statements) {
                if trial.has_action(&statement.actions, statement.denies)
                    && trial.meets_conditions(statement)
                {
                    let patterns = statement.resources.iter().flat_map(|listed| &listed.items);
                    let list = if statement.denies {
                        &mut scope.denied
                    } else {
                        &mut allowed
                    };
                    list.push(NegatableElement {
                        items: patterns
                            .filter_map(|pattern| Some(pattern.resolve(&trial.facts)?.into_owned()))
                            .collect(),
                        is_negated: statement
                            .resources
                            .as_ref()
                            .is_none_or(|listed| listed.is_negated),
                    });
                }
            }
            scope.allowed.push(allowed);
        }
        scope
    }
}

struct PermissionEvaluator<'a> {
    /// The action, in lower case.
    action: String,
    facts: EvaluationContext<'a>,
}

impl<'a> PermissionEvaluator<'a> {
    fn new(
        permissions: &'a CallerPermissions,
        need: &'a RequiredPermission,
        circumstances: &'a GlobalConditionContext<'a>,
    ) -> PermissionEvaluator<'a> {
        PermissionEvaluator {
            action: need.action.to_ascii_lowercase(),
            facts: EvaluationContext {
                permissions,
                need,
                circumstances,
            },
        }
    }

    fn denial(&self, layer: DenyingPolicyKind, statement: Option<String>) -> PermissionDenial {
        let EvaluationContext {
            permissions, need, ..
        } = self.facts;
        PermissionDenial {
            caller: permissions.arn.clone(),
            action: need.action.clone(),
            resource: need.resource.clone(),
            layer,
            statement,
        }
    }

    fn allows(
        &self,
        layer: DenyingPolicyKind,
        policies: &[NamedPolicy],
    ) -> Result<bool, PermissionDenial> {
        policies.iter().try_fold(false, |allows, (name, policy)| {
            Ok(self.grant(layer, name, policy)? != PrincipalMatch::None || allows)
        })
    }

    fn grant(
        &self,
        layer: DenyingPolicyKind,
        name: &str,
        policy: &Policy,
    ) -> Result<PrincipalMatch, PermissionDenial> {
        let mut best = PrincipalMatch::None;
        for statement in policy
            .statements
            .iter()
            .filter(|statement| self.applies(statement))
        {
            let grant = statement
                .principals
                .as_ref()
                .map_or(PrincipalMatch::Caller, |listed| self.names_caller(listed));
            if statement.denies && grant != PrincipalMatch::None {
                return Err(self.denial(
                    layer,
                    Some(format!(
                        "statement {} of the policy {name}",
                        statement.label
                    )),
                ));
            }
            best = best.max(grant);
        }
        Ok(best)
    }

    fn applies(&self, statement: &Statement) -> bool {
        let denies = statement.denies;
        self.has_action(&statement.actions, denies)
            && statement
                .resources
                .as_ref()
                .is_none_or(|listed| self.has_resource(listed, denies))
            && self.meets_conditions(statement)
    }

    fn meets_conditions(&self, statement: &Statement) -> bool {
        statement
            .conditions
            .iter()
            .all(|condition| condition.holds(&self.facts, statement.denies))
    }

    fn has_action(&self, listed: &NegatableElement<Vec<u8>>, denies: bool) -> bool {
        let matches = |pattern: &Vec<u8>| match self.action.strip_suffix('*') {
            None => glob(pattern, &self.action),
            // The required action is unknown, as in `s3:*`. An Allow then matches only if it covers the whole service, and a Deny
            // if it names any of the service's actions.
            Some(service) => {
                let covers = [wildcards("*"), wildcards(&self.action)].contains(pattern);
                covers || (denies != listed.is_negated && pattern.starts_with(service.as_bytes()))
            }
        };
        listed.items.iter().any(matches) != listed.is_negated
    }

    fn has_resource(&self, listed: &NegatableElement<WildcardPattern>, denies: bool) -> bool {
        let need = self.facts.need;
        if need.unknown == UnknownContextParts::Resource {
            return denies
                || (!listed.is_negated && listed.items.iter().any(WildcardPattern::is_everything));
        }
        let mut patterns = listed
            .items
            .iter()
            .filter_map(|pattern| pattern.resolve(&self.facts));
        // A call on an S3 key prefix may start if some objects under the prefix could be allowed. Each object is authorized later.
        if need.is_prefix && denies == listed.is_negated {
            let prefix = need.resource.trim_end_matches('*');
            return patterns.any(|pattern| overlaps(&pattern, prefix)) != listed.is_negated;
        }
        patterns.any(|pattern| glob(&pattern, &need.resource)) != listed.is_negated
    }

    fn names_caller(&self, listed: &NegatableElement<String>) -> PrincipalMatch {
        let permissions = self.facts.permissions;
        let grant = |name: &String| {
            let account = name
                .strip_prefix("arn:aws:iam::")
                .and_then(|rest| rest.strip_suffix(":root"));
            match &permissions.principal {
                _ if name == "*" || *name == permissions.arn => PrincipalMatch::Caller,
                Principal::Role(role) if role == name => PrincipalMatch::Role,
                _ if account.unwrap_or(name) == permissions.account => PrincipalMatch::Account,
                _ => PrincipalMatch::None,
            }
        };
        let best = listed
            .items
            .iter()
            .map(grant)
            .max()
            .unwrap_or(PrincipalMatch::None);
        match listed.is_negated {
            false => best,
            // AWS's NotPrincipal never exempts a caller that has a boundary.
            true if best == PrincipalMatch::Caller && permissions.boundary.is_none() => {
                PrincipalMatch::None
            }
            true => PrincipalMatch::Caller,
        }
    }
}
