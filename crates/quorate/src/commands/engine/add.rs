//! `quorate engine add`: installs database and cache engines from a folder, a container image file, or a registry.

use std::io::{IsTerminal, Write, stderr};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, bail, ensure};

use quorate_engines::{AddedEngineVersion, StagedRootfs};
use quorate_images::{
    LocalContainerImage, PullProgress, RegistrySettings, open_archive, pull, unpack,
};
use quorate_installation::config::InstallationConfig;
use quorate_installation::layout::DataFolder;
use quorate_installation::region_setup::make_open_folder;

use super::open;
use super::test_run::{LimitationsByEngine, try_root};
use crate::cli::EngineAddArgs;
use crate::engines::{DiscoveredEngine, HostEngineFinder};
use crate::output::say;

/// The interval between updates of an image layer's download progress on a terminal.
const SHOW_EVERY: Duration = Duration::from_millis(200);
/// The number of characters of an image's digest that name its folder.
const DIGEST_LENGTH: usize = 16;

/// Adds the engines found in a registry's image, an image file, or a root file system.
pub(super) async fn add(args: EngineAddArgs) -> anyhow::Result<()> {
    let config = InstallationConfig::load(args.host.config.as_deref())?;
    let (layout, engines) = open(&args.host, &config)?;
    make_open_folder(layout.root())?;
    let adding = EngineAddContext {
        layout: &layout,
        engines: &engines,
        tries: !args.no_trial,
    };
    let mut progress = LayerProgressDisplay::default();
    match (args.image, args.archive, args.root) {
        (Some(name), _, _) => {
            let registry = RegistrySettings {
                short_names: args.registry.unwrap_or(config.image_registry),
                login: args.user.map(login).transpose()?,
            };
            let growing = engines.store.begin_staging()?;
            let image = pull(&registry, &name, growing.folder(), &mut |at| {
                progress.show(at)
            })
            .await?;
            adding.add_image(growing, &image, &mut progress).await
        }
        (None, Some(file), _) => {
            let image = open_archive(&file)?;
            adding
                .add_image(engines.store.begin_staging()?, &image, &mut progress)
                .await
        }
        (None, None, Some(root)) => adding.add_root(&root).await,
        (None, None, None) => bail!("name an image, a file or a folder"),
    }
}

fn login(user: String) -> anyhow::Result<(String, String)> {
    const VARIABLE: &str = "QUORATE_REGISTRY_PASSWORD";
    let password = std::env::var(VARIABLE)
        .with_context(|| format!("set {VARIABLE} to the password of {user}"))?;
    Ok((user, password))
}

/// The context of one `quorate engine add` command.
struct EngineAddContext<'a> {
    layout: &'a DataFolder,
    engines: &'a HostEngineFinder,
    /// Whether database engines are started and replicated as a test before they are added.
    tries: bool,
}

impl EngineAddContext<'_> {
    async fn add_root(&self, folder: &Path) -> anyhow::Result<()> {
        let root = folder
            .canonicalize()
            .with_context(|| format!("cannot use {}", folder.display()))?;
        ensure!(
            !self.layout.root().canonicalize()?.starts_with(&root),
            "{} holds Quorate's own data: a root must be a separate folder that contains a small Linux system",
            root.display()
        );
        let found = find(self.engines, &root)?;
        ensure!(
            !found.is_empty(),
            "there is no engine in {0}: install one there, for example with `chroot {0} apt-get install postgresql`",
            root.display()
        );
        // Take the lock, because all trial runs of engines share one folder.
        let _lock = self.engines.store.begin_staging()?;
        let limits = self.try_out(&root).await?;
        self.note(found, &limits, &root, None)
    }

    /// Unpacks a container image and keeps it, if there is an engine in it that works.
    async fn add_image(
        &self,
        growing: StagedRootfs,
        image: &LocalContainerImage,
        progress: &mut LayerProgressDisplay,
    ) -> anyhow::Result<()> {
        let root = growing.folder().join("root");
        unpack(image, &root, &mut |at| progress.show(at))?;
        let found = find(self.engines, &root)?;
        ensure!(
            !found.is_empty(),
            "there is no engine in this image: Quorate looks for PostgreSQL, MySQL, MariaDB, Redis, Valkey and Memcached"
        );
        let limits = self.try_out(&root).await?;
        let (_, digest) = image.digest.split_once(':').unwrap_or_default();
        let name = digest.get(..DIGEST_LENGTH).unwrap_or(digest);
        let kept = growing.keep(&root, name)?;
        let from = match image.name.as_str() {
            "" => image.digest.clone(),
            name => format!("{name}@{}", image.digest),
        };
        self.note(found, &limits, &kept, Some(&from))
    }

    async fn try_out(&self, root: &Path) -> anyhow::Result<LimitationsByEngine> {
        if !self.tries {
            return Ok(LimitationsByEngine::new());
        }
        try_root(
            self.layout,
            self.engines,
            &self.engines.root(root.to_path_buf()),
        )
        .await
    }

    fn note(
        &self,
        found: Vec<DiscoveredEngine>,
        limits: &LimitationsByEngine,
        root: &Path,
        image: Option<&str>,
    ) -> anyhow::Result<()> {
        for engine in found {
            let added = AddedEngineVersion {
                engine: engine.engine.to_owned(),
                version: engine.version,
                root: PathBuf::from(root),
                image: image.map(str::to_owned),
            };
            self.engines.store.add(&added)?;
            let name = format!("{}:{}", added.engine, added.version);
            say(&format!("added {name}"));
            for limit in limits.get(&name).into_iter().flatten() {
                say(&format!("  limit: {limit}"));
            }
        }
        Ok(())
    }
}

/// Finds the usable engines in a root file system, and reports why each other server is unusable.
fn find(engines: &HostEngineFinder, root: &Path) -> anyhow::Result<Vec<DiscoveredEngine>> {
    let root = engines.root(root.to_path_buf());
    let found = engines.in_root(&root)?;
    let skipped = HostEngineFinder::skipped_in(&root)?;
    ensure!(
        !found.is_empty() || skipped.is_empty(),
        "no engine can be added: {}",
        skipped.join("; ")
    );
    for why in skipped {
        say(&format!("skipped: {why}"));
    }
    Ok(found)
}

/// The progress display: one line per layer, updated in place on a terminal.
#[derive(Default)]
struct LayerProgressDisplay {
    last: Option<Instant>,
}

impl LayerProgressDisplay {
    fn show(&mut self, at: PullProgress) {
        let mut out = stderr();
        // Ignore write errors: the output may be closed.
        let _ = match at {
            PullProgress::Fetched {
                layer,
                of,
                bytes,
                size,
            } => {
                let is_complete = bytes >= size;
                let is_due = self.last.is_none_or(|last| last.elapsed() > SHOW_EVERY);
                let is_visible = is_complete || (is_due && out.is_terminal());
                if !is_visible {
                    return;
                }
                self.last = Some(Instant::now());
                let end = if is_complete { "\n" } else { "\r" };
                let mib = |bytes: u64| bytes.div_ceil(1 << 20);
                let bytes = mib(bytes);
                let size = mib(size);
                write!(
                    out,
                    "fetched layer {layer} of {of}: {bytes} of {size} MiB{end}"
                )
            }
            PullProgress::Unpacking { layer, of } => {
                writeln!(out, "unpacking layer {layer} of {of}")
            }
        };
    }
}
