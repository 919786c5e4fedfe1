//! Finds the resource that a command names.

use anyhow::{Context, bail};

use super::instance::NamedInstance;
use super::replicated::ReplicatedResource;
use crate::cli::ShowArgs;

/// A resource with copies.
pub(super) enum NamedResource {
    Instance(Box<NamedInstance>),
    Replicated(Box<ReplicatedResource>),
}

impl NamedResource {
    /// Takes `NAME`, or `KIND/NAME` where resources of several kinds share it.
    pub(super) async fn find(show: &ShowArgs, wanted: &str) -> anyhow::Result<NamedResource> {
        let (kind, name) = wanted.split_once('/').unwrap_or(("", wanted));
        let mut found = Vec::new();
        for region in show.follow_regions()? {
            let instances = NamedInstance::all_named(show, &region, name)
                .await?
                .into_iter();
            found.extend(instances.map(|it| NamedResource::Instance(Box::new(it))));
            let others = ReplicatedResource::all_named(&region, name)
                .await?
                .into_iter();
            found.extend(others.map(|it| NamedResource::Replicated(Box::new(it))));
        }
        found.retain(|it| kind.is_empty() || it.kind() == kind);
        if found.len() > 1 {
            let names = Vec::from_iter(found.iter().map(|it| format!("{}/{name}", it.kind())));
            bail!(
                "several resources have that name: {}. Name one so, or choose with --region",
                names.join(", ")
            );
        }
        found
            .pop()
            .with_context(|| format!("there is no DB instance, cluster, table or cache {wanted}"))
    }

    fn kind(&self) -> &'static str {
        match self {
            NamedResource::Instance(it) if it.name() == it.stored.id => "instance",
            NamedResource::Instance(_) => "cluster",
            NamedResource::Replicated(it) => it.kind,
        }
    }
}
