//! The request parameters that creating and modifying a serverless cache have in common.

use std::ops::RangeInclusive;

use quorate_wire::query::QueryParams;

use crate::api::engines::AvailableEngines;
use crate::api::replication_group::check_groups;
use crate::api::request_param_tables::SERVERLESS;
use crate::api::{RequestContext, Result, invalid, refused, validation};
use crate::model::{CacheEngine, CacheSettings, ClientAuth, GB_BYTES, ServerlessUsageLimit};
use crate::offerings::version_key;

const STORAGE_GB: RangeInclusive<u32> = 1..=5_000;
const ECPUS_PER_SECOND: RangeInclusive<u32> = 1_000..=15_000_000;
const DESCRIPTION_CHARS_MAX: usize = 255;
const REDIS_MAJOR_MIN: u64 = 7;

/// Applies the request to the settings. Returns the sentences of events about limits that the hosts cannot honour.
pub(super) async fn apply(
    context: &RequestContext<'_>,
    settings: &mut CacheSettings,
) -> Result<Vec<String>> {
    let params = &context.params;
    SERVERLESS.set(&context.request(), settings)?;
    if let Some(description) = params.raw("Description") {
        if description.chars().count() > DESCRIPTION_CHARS_MAX {
            return invalid(format!(
                "Description must have at most {DESCRIPTION_CHARS_MAX} characters."
            ));
        }
        description.clone_into(&mut settings.description);
    }
    if let Some(time) = params.text("DailySnapshotTime") {
        settings.snapshot_window = snapshot_window(time)?;
    }
    match (params.text("UserGroupId"), params.flag("RemoveUserGroup")?) {
        (Some(_), true) => {
            return refused("UserGroupId and RemoveUserGroup cannot both be specified.");
        }
        (Some(_), _) if settings.engine == CacheEngine::Memcached => {
            return refused("User groups are not supported for engine memcached.");
        }
        (Some(group), _) => {
            settings.auth =
                ClientAuth::Users(check_groups(context, settings.engine, vec![group]).await?)
        }
        (None, true) => settings.auth = ClientAuth::None,
        (None, false) => {}
    }
    let capacity = AvailableEngines::read(context)
        .await?
        .serverless_capacity()?;
    let serverless = settings.serverless.get_or_insert_default();
    serverless.generation += 1;
    let mut notices = Vec::new();
    if let Some(limit) = usage_limit(params, "ECPUPerSecond", &ECPUS_PER_SECOND)? {
        serverless.ecpus_per_second = limit;
        if limit.minimum > Some(0) {
            notices.push(String::from("The minimum of ECPUPerSecond is recorded, but has no effect: the cache is as fast as its engine on one host."));
        }
    }
    validation::word(params, "CacheUsageLimits.DataStorage.Unit", &["GB"])?;
    let Some(limit) = usage_limit(params, "DataStorage", &STORAGE_GB)? else {
        return Ok(notices);
    };
    serverless.storage_gb = limit;
    let tenths = capacity * 10 / GB_BYTES;
    let space = format!(
        "the hosts of this region have memory for {}.{} GB in one cache",
        tenths / 10,
        tenths % 10
    );
    if serverless.storage_bytes_min() > capacity {
        return invalid(format!(
            "The minimum of DataStorage cannot be provided: {space}."
        ));
    }
    let is_beyond = serverless
        .storage_bytes_max()
        .is_some_and(|bytes| bytes > capacity);
    notices.extend(
        is_beyond.then(|| format!("The cache cannot grow to its maximum of DataStorage: {space}.")),
    );
    Ok(notices)
}

/// One of `CacheUsageLimits`; none if the request leaves it out.
fn usage_limit(
    params: &QueryParams<'_>,
    name: &str,
    bounds: &RangeInclusive<u32>,
) -> Result<Option<ServerlessUsageLimit>> {
    let read = |bound: &str| {
        let Some(value) = params.integer(&format!("CacheUsageLimits.{name}.{bound}"))? else {
            return Ok(None);
        };
        match u32::try_from(value) {
            Ok(value) if value == 0 || bounds.contains(&value) => Ok(Some(value)),
            _ => invalid(format!(
                "Invalid value {value} for {name}.{bound}. Must be between {} and {}, or 0 for no limit.",
                bounds.start(),
                bounds.end()
            )),
        }
    };
    let limit = ServerlessUsageLimit {
        minimum: read("Minimum")?,
        maximum: read("Maximum")?,
    };
    if limit
        .ceiling()
        .is_some_and(|maximum| limit.minimum > Some(maximum))
    {
        return invalid(format!(
            "The minimum of {name} must not be greater than its maximum."
        ));
    }
    Ok(Some(limit).filter(|limit| *limit != ServerlessUsageLimit::default()))
}

/// The one-hour snapshot window that begins at `DailySnapshotTime`.
fn snapshot_window(time: &str) -> Result<String> {
    let part = |text: &str, below: u8| {
        let is_digits = text.len() == 2 && text.bytes().all(|byte| byte.is_ascii_digit());
        text.parse::<u8>()
            .ok()
            .filter(|number| is_digits && *number < below)
    };
    match time
        .split_once(':')
        .and_then(|(hour, minute)| part(hour, 24).zip(part(minute, 60)))
    {
        Some((hour, minute)) => Ok(format!("{time}-{:02}:{minute:02}", (hour + 1) % 24)),
        None => invalid(format!(
            "Invalid value '{time}' for DailySnapshotTime: it must be hh24:mi in UTC."
        )),
    }
}

/// `MajorEngineVersion`, as a version that the hosts' engines are searched for.
pub(super) fn version_asked<'a>(params: &QueryParams<'a>, engine: CacheEngine) -> Option<&'a str> {
    match (engine, params.text("MajorEngineVersion")) {
        // Few Linux distributions package Valkey 7. Treat a request for it as one for 7.2, for which any later installed version
        // can substitute.
        (CacheEngine::Valkey, Some("7")) => Some("7.2"),
        (_, requested) => requested,
    }
}

/// Refuses the versions that AWS has no serverless caches of.
pub(super) fn check_version(settings: &CacheSettings) -> Result<()> {
    let oldest = match settings.engine {
        CacheEngine::Redis | CacheEngine::Valkey => vec![REDIS_MAJOR_MIN],
        CacheEngine::Memcached => vec![1, 6],
    };
    match [&settings.engine_version, settings.reported_version()]
        .into_iter()
        .find(|version| version_key(version) < oldest)
    {
        Some(version) => invalid(format!(
            "{} {version} is too old for a serverless cache.",
            settings.engine
        )),
        None => Ok(()),
    }
}
