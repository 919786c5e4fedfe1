//! The parameters that an instance's engine should run with, and whether it does.

use std::collections::{BTreeMap, BTreeSet};

use quorate_control::{CatalogError, View};
use quorate_engines::ParameterApplyResult;
use quorate_postgres::{RECOVERY_TARGET, raise_to};
use sha2::{Digest, Sha256};

use crate::effective_parameters::{EffectiveParametersError, effective_parameters, force_ssl};
use crate::model::{EngineParameterStatus, Instance, ParameterGroup};
use crate::offerings::EngineProgram;
use crate::withheld_parameters::WithheldParameters;

/// The parameters for a DB instance's engine, except those that depend on its role as primary or standby.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DesiredParameters {
    /// The engine's settings, by name.
    pub settings: BTreeMap<String, String>,
    /// Whether connections without TLS are refused.
    pub force_ssl: bool,
    /// Whether users may log in with IAM tokens.
    pub token_logins: bool,
}

impl DesiredParameters {
    /// The parameters that the instance's class, version and group ask for.
    pub fn of(
        instance: &Instance,
        group: Option<&ParameterGroup>,
    ) -> Result<DesiredParameters, EffectiveParametersError> {
        let settings = &instance.settings;
        let mut of_class =
            DesiredParameters::of_class(&settings.engine_version, &settings.class, group)?;
        let later = EngineProgram::of_version(&settings.engine_version)
            .traits()
            .later_defaults;
        for (name, value) in later.iter().filter(|_| settings.has_later_defaults) {
            let setting = of_class.settings.entry((*name).to_owned());
            setting.or_insert_with(|| (*value).to_owned());
        }
        instance
            .access
            .restrict(instance.program(), &mut of_class.settings);
        Ok(DesiredParameters {
            token_logins: settings.iam_authentication,
            ..of_class
        })
    }

    /// The engine parameters that result from this engine version, instance class and DB parameter group.
    pub fn of_class(
        engine_version: &str,
        class: &str,
        group: Option<&ParameterGroup>,
    ) -> Result<DesiredParameters, EffectiveParametersError> {
        Ok(DesiredParameters {
            settings: effective_parameters(engine_version, class, group)?,
            force_ssl: force_ssl(engine_version, group),
            token_logins: false,
        })
    }

    /// Raises a follower's limits, such as `max_connections`, to `floors`. Its primary may run with higher limits than the
    /// follower's own class gives.
    pub fn raise_to(&mut self, floors: &BTreeMap<String, u64>) {
        raise_to(&mut self.settings, floors);
    }

    /// Caps a server's shared memory at what this host can give, unless the parameter group sets it. AWS's large classes exceed
    /// many hosts.
    pub fn fit_to_host(&mut self, memory_bytes: u64, group: Option<&ParameterGroup>) {
        let is_requested = group.is_some_and(|group| group.settings.contains_key(SHARED_BUFFERS));
        let pages = self.settings.get(SHARED_BUFFERS);
        let pages = pages.and_then(|pages| pages.parse::<u64>().ok());
        if is_requested || pages.is_none_or(|pages| pages * PAGE_BYTES <= memory_bytes / 4 * 3) {
            return;
        }
        let fitting = memory_bytes / 4 / PAGE_BYTES;
        self.settings
            .insert(SHARED_BUFFERS.to_owned(), fitting.to_string());
    }

    /// A digest that identifies this set of parameters.
    pub fn digest(&self) -> String {
        let mut hash = Sha256::new();
        for (name, value) in &self.settings {
            hash.update(name.as_bytes());
            hash.update([0]);
            hash.update(value.as_bytes());
            hash.update([0]);
        }
        hash.update([u8::from(self.force_ssl)]);
        // Hash the IAM login flag only if it is set, so that the digests in existing records stay valid.
        if self.token_logins {
            hash.update(b"tokens");
        }
        hash.finalize()[..12]
            .iter()
            .map(|byte| format!("{byte:02x}"))
            .collect()
    }
}

/// PostgreSQL's buffer cache parameter, whose unit is pages.
const SHARED_BUFFERS: &str = "shared_buffers";
const PAGE_BYTES: u64 = 8_192;

/// The memory of this host; the largest number where the system does not tell it.
pub fn host_memory_bytes() -> u64 {
    let text = std::fs::read_to_string("/proc/meminfo").unwrap_or_default();
    let total = text.lines().find_map(|line| line.strip_prefix("MemTotal:"));
    let kib = total.and_then(|total| total.trim().trim_end_matches(" kB").parse::<u64>().ok());
    kib.map_or(u64::MAX, |kib| kib * 1_024)
}

/// Whether the primary's engine runs with the requested parameters, with no restart pending. False if the parameter group cannot be
/// evaluated.
pub fn parameters_in_force(instance: &Instance, group: Option<&ParameterGroup>) -> bool {
    let applied = &instance.parameters_applied;
    DesiredParameters::of(instance, group)
        .is_ok_and(|wanted| !applied.pending_reboot && applied.digest == wanted.digest())
}

/// The parameter that lets clients write to a read replica, as [`replica_settings`] names it.
pub(crate) const WRITABLE: &str = "read_only = 0";

/// The parameters of a group that make a read replica differ from its source: a delay, filters, or writes of its own.
pub(crate) fn replica_settings(view: &View, group: &str) -> Result<BTreeSet<String>, CatalogError> {
    let group = view.read::<ParameterGroup>(group)?;
    Ok(group
        .iter()
        .flat_map(|it| differences(&it.record))
        .collect())
}

/// Whether a read replica may hold what its source has not: data from before a mistake, or clients' own writes.
pub fn may_hold_own_data(replica: &Instance, group: Option<&ParameterGroup>) -> bool {
    let is_more_than_filter = |name: String| !quorate_mysql::is_filter(&name);
    let has_target = |group: &ParameterGroup| {
        let names = group.settings.keys();
        names
            .filter(|name| *name != "recovery_target_inclusive")
            .any(|name| RECOVERY_TARGET.contains(&name.as_str()))
    };
    replica.may_be_delayed()
        && (replica.is_replication_paused
            || replica.replica_delay_s > Some(0)
            || group.is_some_and(|it| has_target(it) || differences(it).any(is_more_than_filter)))
}

fn differences(group: &ParameterGroup) -> impl Iterator<Item = String> {
    group.settings.iter().filter_map(|(name, setting)| {
        let is_off = ["", "0", "off"].contains(&setting.value.to_ascii_lowercase().as_str());
        if name == "read_only" {
            return is_off.then(|| WRITABLE.to_owned());
        }
        let differs = name == quorate_postgres::APPLY_DELAY || quorate_mysql::is_filter(name);
        (differs && !is_off).then(|| name.replace('-', "_"))
    })
}

/// The [`replica_settings`] that a read replica loses when it goes from the first group to the second.
pub(crate) fn lost_replica_settings(
    view: &View,
    [from, to]: [&str; 2],
) -> Result<Vec<String>, CatalogError> {
    let (own, next) = (replica_settings(view, from)?, replica_settings(view, to)?);
    Ok(own.difference(&next).cloned().collect())
}

/// The warnings for a read replica that gets this group's parameters.
pub fn replica_warnings(group: &ParameterGroup) -> impl Iterator<Item = String> {
    let given = group.settings.iter().filter(|(_, it)| !it.value.is_empty());
    given.filter_map(|(name, _)| quorate_mysql::filter_warning(&name.replace('-', "_")))
}

/// The message of the event for a parameter that has no effect.
#[must_use]
pub fn without_effect_event(name: &str, why: &str) -> String {
    format!("The parameter {name} is recorded, but has no effect: {why}")
}

impl EngineParameterStatus {
    /// The parameter apply status of an engine that was given the parameters with this digest, except the `withheld` ones that keep
    /// it from starting.
    #[must_use]
    pub fn of(
        digest: String,
        taken: ParameterApplyResult,
        group: Option<&ParameterGroup>,
        withheld: &WithheldParameters,
    ) -> EngineParameterStatus {
        let settings = group.into_iter().flat_map(|group| &group.settings);
        let ignored = settings.filter_map(|(name, setting)| {
            Some((name.clone(), setting.ignored.as_ref()?.why.clone()))
        });
        let mut failed = taken.refused;
        failed.extend(
            withheld
                .names(&digest)
                .into_iter()
                .map(|name| (name, withheld.reason().to_owned())),
        );
        EngineParameterStatus {
            digest,
            pending_reboot: taken.pending_restart,
            failed,
            without_effect: ignored.chain(taken.without_effect).collect(),
        }
    }

    /// Returns the parameter apply status after the engine has restarted with the parameters that have this digest. Failed
    /// parameters stay listed until the next poll, so that their events are not emitted again.
    #[must_use]
    pub fn restarted(&self, digest: &str) -> EngineParameterStatus {
        EngineParameterStatus {
            digest: digest.to_owned(),
            pending_reboot: false,
            ..self.clone()
        }
    }

    /// The message for an event about the parameters that have failed or lost their effect since the earlier status `before`. None
    /// if there are none.
    #[must_use]
    pub fn change_event_message(&self, before: &EngineParameterStatus) -> Option<String> {
        let mut by_reason: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (name, why) in self
            .failed
            .iter()
            .filter(|(name, _)| !before.failed.contains_key(*name))
        {
            by_reason.entry(why).or_default().push(name);
        }
        let failed = by_reason.iter().map(|(why, names)| {
            format!(
                "The engine refuses the value of {}, and runs without it: {why}",
                names.join(", ")
            )
        });
        let idle = self
            .without_effect
            .iter()
            .filter(|(name, why)| before.without_effect.get(*name) != Some(why));
        let sentences: Vec<String> = failed
            .chain(idle.map(|(name, why)| without_effect_event(name, why)))
            .collect();
        (!sentences.is_empty()).then(|| sentences.join(". "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_class_that_is_larger_than_the_host_takes_a_quarter_of_it() {
        let class = |class: &str| {
            let mut wanted = DesiredParameters::of_class("15.18", class, None).unwrap();
            wanted.fit_to_host(8 << 30, None);
            wanted.settings["shared_buffers"].clone()
        };
        assert_eq!(class("db.t3.micro"), "32768");
        assert_eq!(class("db.r5.24xlarge"), (2_u64 << 30 >> 13).to_string());
        assert!(host_memory_bytes() > 64 << 20);
    }

    #[test]
    fn a_followers_settings_are_raised_and_never_lowered() {
        let settings = [("max_connections", "50"), ("max_worker_processes", "16")];
        let mut wanted = DesiredParameters {
            settings: settings.map(|(n, v)| (n.to_owned(), v.to_owned())).into(),
            force_ssl: true,
            token_logins: false,
        };
        let floors = [("max_connections", 112), ("max_worker_processes", 8)];
        wanted.raise_to(&floors.map(|(n, v)| (n.to_owned(), v)).into());
        assert_eq!(wanted.settings["max_connections"], "112");
        assert_eq!(wanted.settings["max_worker_processes"], "16");
        wanted.raise_to(&[("max_locks_per_transaction".to_owned(), 64)].into());
        assert!(
            !wanted.settings.contains_key("max_locks_per_transaction"),
            "the default is enough"
        );
    }
}
