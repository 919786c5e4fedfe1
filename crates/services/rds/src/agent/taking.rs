//! One attempt at a snapshot, beside the member's driver: the engine's copy, and its way into the archive.

use std::fs::File;
use std::io;
use std::path::PathBuf;
use std::sync::Arc;

use tokio::task::spawn_blocking;

use quorate_archive::Archive;
use quorate_backup::ReadAhead;
use quorate_base::UnixMillis;
use quorate_engines::mysql::{CopyPlace, Pausing, RunningMysql, Wait};
use quorate_engines::postgres::{MemberPaths, PostgresTools, Upstream};
use quorate_engines::{BackupPipe, EngineError, image, wear_down};

use crate::agent::snapshot::SnapshotError;
use crate::model::{LogOffset, SnapshotObject};
use crate::packs::{self, Packing};

/// The file of a copy that is packed into one.
pub(super) const PACKED: &str = "data.tar.gz";

/// What a copy is made of.
pub(super) enum Source {
    Postgres(Box<PostgresSource>),
    Mysql(Box<(Arc<RunningMysql>, CopyPlace, Pausing)>),
    /// A MariaDB whose tablespaces go straight into packs.
    MysqlStream(Box<(Arc<RunningMysql>, CopyPlace)>),
}

pub(super) struct PostgresSource {
    pub(super) tools: PostgresTools,
    pub(super) upstream: Upstream,
    /// The primary's data folder, whose size is told.
    pub(super) data: PathBuf,
    /// The pipe that the copy goes through, with its end for reading; none where it goes into a file first.
    pub(super) pipe: Option<(BackupPipe, File)>,
}

/// How a snapshot lies in the archive.
pub(super) enum Format {
    /// Format 1, as long as a node of the region reads no other.
    OneObject,
    /// Format 2 or 3, with the snapshot whose packs it may share.
    Packs { earlier: Option<SnapshotObject> },
}

/// Where one attempt works, and what it makes.
pub(super) struct Attempt {
    pub(super) place: MemberPaths,
    pub(super) archive: Archive,
    /// The prefix of the names of its objects.
    pub(super) stem: String,
    pub(super) format: Format,
    pub(super) log_from: Option<LogOffset>,
}

/// A snapshot that is in the archive.
pub(super) struct Taken {
    pub(super) object: SnapshotObject,
    /// Why clients had to wait for it, where that was long.
    pub(super) wait: Option<Wait>,
}

impl Attempt {
    pub(super) async fn take(self, source: Source) -> Result<Taken, SnapshotError> {
        let (object, wait) = match source {
            Source::Postgres(source) => {
                let object = self.take_postgres(*source).await?;
                return Ok(Taken { object, wait: None });
            }
            Source::Mysql(source) => {
                let (server, to, pausing) = *source;
                let wait = server.copy(to, pausing).await?;
                (self.store_folder().await?, wait)
            }
            Source::MysqlStream(source) => (self.store_stream(&source.0, source.1).await?, None),
        };
        let data = self.place.data();
        let worn = spawn_blocking(move || wear_down(&data)).await?;
        worn.map_err(EngineError::io("free the room of the copy"))?;
        Ok(Taken { object, wait })
    }

    async fn store_stream(
        &self,
        server: &RunningMysql,
        to: CopyPlace,
    ) -> Result<SnapshotObject, SnapshotError> {
        let (copying, stream) = server.stream_copy(to)?;
        let copied = async { Ok(copying.await.map(|()| UnixMillis::now())?) };
        let fill = move |packer: &mut Packing| {
            packer.mark_unprepared();
            let rest = stream.read(|path, content| packer.add_file(path, content))?;
            packer.add_tree(&rest)
        };
        self.store_packs(copied, fill).await
    }

    async fn take_postgres(&self, source: PostgresSource) -> Result<SnapshotObject, SnapshotError> {
        let PostgresSource {
            tools,
            upstream,
            data,
            pipe,
        } = source;
        if let Some((pipe, stream)) = pipe {
            let copied = async {
                tools.streamed_backup(&upstream, pipe).await?;
                Ok(UnixMillis::now())
            };
            return self
                .store_packs(copied, move |packer| {
                    packer.add_tar(ReadAhead::new(stream)?)
                })
                .await;
        }
        let file = self.place.root().join(PACKED);
        tools.packed_backup(&upstream, &file).await?;
        let complete_at = UnixMillis::now();
        if let Format::OneObject = self.format {
            let data_bytes = spawn_blocking(move || image::bytes_below(&data)).await?;
            return self.store_file(data_bytes, complete_at).await;
        }
        let fill = move |packer: &mut Packing| packer.add_tar(image::open_tar(&file)?);
        self.store_packs(async { Ok(complete_at) }, fill).await
    }

    /// Stores the copy that has just been made in the attempt's place.
    async fn store_folder(&self) -> Result<SnapshotObject, SnapshotError> {
        let (data, complete_at) = (self.place.data(), UnixMillis::now());
        if let Format::OneObject = self.format {
            let file = self.place.root().join(PACKED);
            let data_bytes = spawn_blocking(move || image::pack(&data, &file)).await??;
            return self.store_file(data_bytes, complete_at).await;
        }
        let fill = move |packer: &mut Packing| packer.add_tree(&data);
        self.store_packs(async { Ok(complete_at) }, fill).await
    }

    async fn store_file(
        &self,
        data_bytes: u64,
        complete_at: UnixMillis,
    ) -> Result<SnapshotObject, SnapshotError> {
        let (name, file) = (self.stem.parse()?, self.place.root().join(PACKED));
        Ok(SnapshotObject {
            name: self.stem.clone(),
            size_bytes: self.archive.store_file(&name, &file).await?.size_bytes,
            data_bytes,
            log_from: self.log_from,
            complete_at: Some(complete_at),
        })
    }

    /// Stores what `fill` adds. `copied` makes the copy meanwhile, and says when that was complete.
    async fn store_packs(
        &self,
        copied: impl Future<Output = Result<UnixMillis, SnapshotError>>,
        fill: impl FnOnce(&mut Packing) -> io::Result<()> + Send + 'static,
    ) -> Result<SnapshotObject, SnapshotError> {
        let earlier = match &self.format {
            Format::Packs { earlier } => earlier.as_ref(),
            Format::OneObject => None,
        };
        let stored =
            async { Ok(packs::store_packs(&self.archive, &self.stem, earlier, fill).await?) };
        // The copy comes first: when it fails, its reason says more than the stream that it has cut short.
        let (complete_at, manifest) = tokio::try_join!(biased; copied, stored)?;
        let name = packs::store_manifest(&self.archive, &self.stem, &manifest).await?;
        Ok(SnapshotObject {
            name: name.to_string(),
            size_bytes: manifest.packs().iter().map(|pack| pack.bytes).sum(),
            data_bytes: manifest.data_bytes(),
            log_from: self.log_from,
            complete_at: Some(complete_at),
        })
    }
}
