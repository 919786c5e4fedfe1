//! Modifies and resets the parameters of DB parameter groups and DB cluster parameter groups.

use std::collections::BTreeMap;

use quorate_base::UnixMillis;
use quorate_control::{Txn, retry};
use quorate_rds::desired_parameters::without_effect_event;
use quorate_rds::events::parameter_group_event;
use quorate_rds::model::{ApplyMethod, ParameterApplyTiming, ParameterSetting, ParameterSpec};
use quorate_wire::query::{QueryParams, QueryParseError};
use quorate_wire::xml::XmlElement;

use crate::parameter_group::family_specs::FamilyParameterSpecs;
use crate::parameter_group::groups::find;
use crate::parameter_group::kind::ParameterGroupKind;
use crate::{HandlerResult, RdsError, RequestContext, Result, invalid, refused};

/// The most parameters that one call may change in a parameter group.
const PARAMETERS_MAX: usize = 20;

/// The change that a modify or reset request makes to a parameter group.
enum ParameterGroupEdit<'a> {
    /// Sets these parameters of the parameter group to the request's values.
    Set(Vec<QueryParams<'a>>),
    /// Resets these parameters of the parameter group to their defaults.
    Unset(Vec<QueryParams<'a>>),
    /// Resets all parameters of the parameter group to their defaults.
    Clear,
}

/// `ModifyDBParameterGroup` and `ModifyDBClusterParameterGroup`.
pub(crate) async fn modify<G: ParameterGroupKind>(context: &RequestContext<'_>) -> HandlerResult {
    change::<G>(context, &ParameterGroupEdit::of_modify(context)?).await
}

/// `ResetDBParameterGroup` and `ResetDBClusterParameterGroup`.
pub(crate) async fn reset<G: ParameterGroupKind>(context: &RequestContext<'_>) -> HandlerResult {
    change::<G>(context, &ParameterGroupEdit::of_reset(context)?).await
}

impl<'a> ParameterGroupEdit<'a> {
    /// Parses a `ModifyDBParameterGroup` or `ModifyDBClusterParameterGroup` request.
    fn of_modify(context: &RequestContext<'a>) -> Result<ParameterGroupEdit<'a>> {
        let given = parameters(context)?;
        if given.is_empty() {
            return Err(QueryParseError::Missing(String::from("Parameters")).into());
        }
        Ok(ParameterGroupEdit::Set(given))
    }

    /// Parses a `ResetDBParameterGroup` or `ResetDBClusterParameterGroup` request.
    fn of_reset(context: &RequestContext<'a>) -> Result<ParameterGroupEdit<'a>> {
        let given = parameters(context)?;
        let all = context.params.boolean("ResetAllParameters")?;
        match (all, given.is_empty()) {
            (Some(true), false) => {
                refused("ResetAllParameters and Parameters cannot both be specified.")
            }
            (Some(false), true) => {
                refused("Parameters must be specified when ResetAllParameters is false.")
            }
            (_, true) => Ok(ParameterGroupEdit::Clear),
            (_, false) => Ok(ParameterGroupEdit::Unset(given)),
        }
    }

    /// Applies the change to a parameter group's `settings`. The error names the invalid parameter or value.
    fn apply(
        &self,
        specs: &FamilyParameterSpecs,
        settings: &mut BTreeMap<String, ParameterSetting>,
    ) -> Result<()> {
        match self {
            ParameterGroupEdit::Clear => settings.clear(),
            ParameterGroupEdit::Set(given) => {
                for params in given {
                    let (name, setting) = setting(specs, params)?;
                    settings.insert(name, setting);
                }
            }
            ParameterGroupEdit::Unset(given) => {
                for params in given {
                    let name = params.required("ParameterName")?.to_ascii_lowercase();
                    // A parameter that an earlier version or engine accepted can always be unset.
                    if settings.remove(&name).is_none() {
                        specs.modifiable(&name)?;
                    }
                    apply_method(params, &name, specs.find(&name))?;
                }
            }
        }
        Ok(())
    }
}

fn setting(
    specs: &FamilyParameterSpecs,
    params: &QueryParams<'_>,
) -> Result<(String, ParameterSetting)> {
    let name = params.required("ParameterName")?.to_ascii_lowercase();
    let spec = specs.modifiable(&name)?;
    let value = params.raw("ParameterValue").ok_or_else(|| {
        RdsError::InvalidValue(format!(
            "The parameter ParameterValue must be provided for {name}."
        ))
    })?;
    let ignored = specs.validate(&name, value)?;
    // No restart is needed for a value that is only stored, and never passed to an engine.
    let is_passed = ignored
        .as_ref()
        .is_none_or(|ignored| ignored.instead.is_some());
    let setting = ParameterSetting {
        value: value.to_owned(),
        apply_method: apply_method(params, &name, spec.filter(|_| is_passed))?,
        ignored,
    };
    Ok((name, setting))
}

fn parameters<'a>(context: &RequestContext<'a>) -> Result<Vec<QueryParams<'a>>> {
    let given = context.params.structures("Parameters", "Parameter");
    if given.len() > PARAMETERS_MAX {
        return invalid(format!(
            "A maximum of {PARAMETERS_MAX} parameters can be modified in a single request."
        ));
    }
    Ok(given)
}

fn apply_method(
    params: &QueryParams<'_>,
    name: &str,
    spec: Option<&ParameterSpec>,
) -> Result<ApplyMethod> {
    match params.text("ApplyMethod") {
        Some("immediate")
            if spec.is_some_and(|spec| spec.context != ParameterApplyTiming::Reload) =>
        {
            refused("cannot use immediate apply method for static parameter")
        }
        Some("immediate") => Ok(ApplyMethod::Immediate),
        Some("pending-reboot") => Ok(ApplyMethod::PendingReboot),
        other => invalid(format!(
            "Invalid value '{}' for ApplyMethod of {name}. Must be one of: immediate, pending-reboot",
            other.unwrap_or_default()
        )),
    }
}

async fn change<G: ParameterGroupKind>(
    context: &RequestContext<'_>,
    edit: &ParameterGroupEdit<'_>,
) -> HandlerResult {
    let name = context.params.required(G::NAME)?;
    let name = retry(|| async {
        let found = find::<G>(context, name).await?;
        let Some(stored) = found.stored else {
            return invalid(format!("Cannot modify a default {}.", G::WORDS));
        };
        let mut group = stored.record.group().clone();
        let specs = FamilyParameterSpecs::read(context, &group.family).await?;
        edit.apply(&specs, &mut group.settings)?;
        let before = &stored.record.group().settings;
        let changed = group
            .settings
            .iter()
            .filter(|(name, setting)| before.get(*name) != Some(setting));
        let ignored = changed.filter_map(|(name, setting)| {
            Some(without_effect_event(name, &setting.ignored.as_ref()?.why))
        });
        let arn = context.arn(G::IN_ARN, &stored.id);
        let txn = ignored.fold(Txn::new(), |txn, message| {
            let (id, event) =
                parameter_group_event(UnixMillis::now(), &stored.id, arn.clone(), &message);
            txn.put(&id, &event)
        });
        let txn = txn.replace(&stored, &G::new(group));
        context.commit(txn).await?;
        Ok(stored.id)
    })
    .await?;
    Ok(vec![XmlElement::text(G::NAME, name)])
}
