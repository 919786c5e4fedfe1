//! A temporary region, created for one drill and removed after it.

use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, bail};
use rand::RngExt;
use tokio::process::{Child, Command};

use quorate_installation::layout::DataFolder;
use quorate_installation::region_setup::make_open_folder;

/// How long the region may take to answer its first call, and to stop.
const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_EVERY: Duration = Duration::from_millis(50);

/// A `quorate up` process on a temporary data folder. It exits with this process, however that ends, and removes the folder.
pub struct TemporaryRegion {
    folder: PathBuf,
    up: Child,
    /// The temporary configuration file, kept because restarted nodes read it again.
    config: Option<tempfile::NamedTempFile>,
}

impl TemporaryRegion {
    /// Starts regions on a new folder and waits until they serve.
    pub async fn start(regions: &[&str]) -> anyhow::Result<TemporaryRegion> {
        TemporaryRegion::start_with(regions, 1, None).await
    }

    /// Starts regions whose metrics and auto scaling run sixty times faster: one second counts as a minute.
    pub async fn start_accelerated(regions: &[&str]) -> anyhow::Result<TemporaryRegion> {
        let config = tempfile::NamedTempFile::new()?;
        std::fs::write(&config, "scaling_minute_s = 1")?;
        let mut own = TemporaryRegion::start_with(regions, 1, Some(config.path())).await?;
        own.config = Some(config);
        Ok(own)
    }

    /// Starts temporary regions with `nodes_per_zone` nodes in each zone, and an optional configuration file.
    pub(crate) async fn start_with(
        regions: &[&str],
        nodes_per_zone: u32,
        config: Option<&Path>,
    ) -> anyhow::Result<TemporaryRegion> {
        let name = format!("quorate-drill-{:08x}", rand::rng().random::<u32>());
        // Use the temporary folder: the engines' account could not reach one inside a home folder.
        let folder = std::env::temp_dir().join(name);
        make_open_folder(&folder)?;
        let log = std::fs::File::create(folder.join("up.log"))?;
        let up = Command::new("/proc/self/exe")
            .args(["up", "--passing", "--api", "127.0.0.1:0", "--data"])
            .arg(&folder)
            .args(regions.iter().flat_map(|region| ["--region", region]))
            .args(["--nodes-per-zone", &nodes_per_zone.to_string()])
            .args(config.iter().flat_map(|file| [Path::new("--config"), file]))
            .stdin(Stdio::piped())
            .stdout(log.try_clone()?)
            .stderr(log)
            .process_group(0)
            .spawn()?;
        let mut own = TemporaryRegion {
            folder,
            up,
            config: None,
        };
        let serves = tokio::time::timeout(START_TIMEOUT, own.serves()).await;
        if let Err(why) = serves.context("the region does not start").flatten() {
            // A failed `quorate up` leaves its data folder behind. The error already includes its log.
            if own.up.try_wait()?.is_some() {
                let removed = std::fs::remove_dir_all(&own.folder);
                removed.with_context(|| format!("{why:#}; {} is left", own.folder.display()))?;
            }
            return Err(why);
        }
        Ok(own)
    }

    /// The layout of the temporary region's data folder.
    pub fn layout(&self) -> anyhow::Result<DataFolder> {
        DataFolder::new(Some(self.folder.clone()))
    }

    async fn serves(&mut self) -> anyhow::Result<()> {
        loop {
            let log = std::fs::read_to_string(self.folder.join("up.log")).unwrap_or_default();
            if log.contains("API: http://") {
                return Ok(());
            }
            if let Some(status) = self.up.try_wait()? {
                bail!("the region ended with {status}: {log}");
            }
            tokio::time::sleep(POLL_EVERY).await;
        }
    }

    /// Waits until the region has stopped and its folder is gone.
    pub async fn remove(mut self) -> anyhow::Result<()> {
        drop(self.up.stdin.take());
        let ended = tokio::time::timeout(START_TIMEOUT, self.up.wait()).await;
        let status = ended.context("the region does not stop")??;
        anyhow::ensure!(status.success(), "the region ended with {status}");
        Ok(())
    }
}
