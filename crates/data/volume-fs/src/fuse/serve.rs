//! Translates the kernel's FUSE requests into file system calls. The only decision made here is what the kernel may cache.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use fuser::{
    Errno, FallocateFlags, FileHandle, FileType, Filesystem, FopenFlags, Generation, INodeNo,
    KernelConfig, LockOwner, Mode, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate,
    ReplyData, ReplyDirectory, ReplyDirectoryPlus, ReplyEmpty, ReplyEntry, ReplyLseek, ReplyOpen,
    ReplyStatfs, ReplyWrite, ReplyXattr, Request, SecurityContext, SetAttr, Whence, WriteFlags,
    XattrFlags,
};

use super::blocking_requests::BlockingRequestRunner;
use super::kernel_features::{REQUEST_BYTES_MAX, negotiate};
use super::options::{MountOptions, MountUser};
use super::prefetch::Prefetcher;
use super::translate::{
    absent, allocation, empty, errno, ino, kind, permissions, sought, time, type_bits,
};
use crate::error::FsError;
use crate::filesystem::{AttributeChanges, FileSystem, RenameMode};
use crate::inode::FileAttributes;

const NAME_BYTES_MAX: u32 = 255;
const DIRECT: FopenFlags = FopenFlags::FOPEN_DIRECT_IO.union(FopenFlags::FOPEN_NOFLUSH);
const GENERATION: Generation = Generation(0);

pub(super) struct FuseServer {
    fs: Arc<FileSystem>,
    cached_for: Duration,
    direct: bool,
    pub(super) user: Option<MountUser>,
    waiting: BlockingRequestRunner,
    prefetcher: Prefetcher,
}

impl FuseServer {
    pub(super) fn new(fs: Arc<FileSystem>, options: &MountOptions) -> FuseServer {
        FuseServer {
            prefetcher: Prefetcher::start(&fs),
            fs,
            cached_for: options.cached_for,
            direct: options.direct,
            user: options.user,
            waiting: BlockingRequestRunner::new(options.threads),
        }
    }

    fn sync(&self, request: &Request, number: INodeNo, data_only: bool, reply: ReplyEmpty) {
        self.moved_on(request);
        let fs = self.fs.clone();
        let sync = move || empty(reply, fs.sync(ino(number), data_only));
        self.waiting.run(sync);
    }

    pub(super) fn is_read_only(&self) -> bool {
        self.fs.is_read_only()
    }

    /// Records that the requesting thread has started a new operation, so no more pieces of its earlier `write()` will arrive.
    fn moved_on(&self, request: &Request) {
        self.fs.thread_moved_on(request.pid());
    }

    fn entry(&self, reply: ReplyEntry, made: Result<FileAttributes, FsError>) {
        match made {
            Ok(attributes) => reply.entry(&self.cached_for, &self.attr(&attributes), GENERATION),
            Err(error) => reply.error(errno(&error)),
        }
    }

    fn attributes(&self, reply: ReplyAttr, found: Result<FileAttributes, FsError>) {
        match found {
            Ok(attributes) => reply.attr(&self.cached_for, &self.attr(&attributes)),
            Err(error) => reply.error(errno(&error)),
        }
    }
}

impl Filesystem for FuseServer {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        negotiate(config)
    }

    fn lookup(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        self.moved_on(request);
        match self.fs.look_up(ino(parent), name.as_bytes()) {
            Err(FsError::NotFound) if !self.direct => {
                reply.entry(&self.cached_for, &absent(), GENERATION)
            }
            found => self.entry(reply, found),
        }
    }

    fn forget(&self, _: &Request, number: INodeNo, times: u64) {
        self.fs.forget(ino(number), times);
    }

    fn getattr(&self, request: &Request, number: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        self.moved_on(request);
        self.attributes(reply, self.fs.attributes(ino(number)));
    }

    fn setattr(
        &self,
        request: &Request,
        number: INodeNo,
        changes: SetAttr,
        _: Option<FileHandle>,
        _: bool,
        reply: ReplyAttr,
    ) {
        self.moved_on(request);
        let set = AttributeChanges {
            mode: changes.mode.map(permissions),
            uid: changes.uid.map(|uid| self.stored_uid(uid)),
            gid: changes.gid,
            size: changes.size,
            atime: changes.atime.map(time),
            mtime: changes.mtime.map(time),
        };
        self.attributes(reply, self.fs.set_attributes(ino(number), set));
    }

    fn readlink(&self, request: &Request, number: INodeNo, reply: ReplyData) {
        self.moved_on(request);
        match self.fs.read_link(ino(number)) {
            Ok(target) => reply.data(&target),
            Err(error) => reply.error(errno(&error)),
        }
    }

    fn mknod(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        kind: FileType,
        mode: Mode,
        _: Mode,
        rdev: u32,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        self.moved_on(request);
        let parent = ino(parent);
        let name = name.as_bytes();
        let mode = type_bits(kind) | permissions(mode);
        self.entry(
            reply,
            self.fs
                .make(parent, name, mode, rdev, self.stored_owner(owner)),
        );
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        self.moved_on(request);
        let parent = ino(parent);
        let name = name.as_bytes();
        self.entry(
            reply,
            self.fs
                .make_folder(parent, name, permissions(mode), self.stored_owner(owner)),
        );
    }

    fn unlink(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.moved_on(request);
        empty(reply, self.fs.unlink(ino(parent), name.as_bytes()));
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.moved_on(request);
        empty(reply, self.fs.remove_folder(ino(parent), name.as_bytes()));
    }

    fn symlink(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        self.moved_on(request);
        let parent = ino(parent);
        let name = name.as_bytes();
        let target = target.as_os_str().as_bytes();
        self.entry(
            reply,
            self.fs
                .make_link(parent, name, target, self.stored_owner(owner)),
        );
    }

    fn rename(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        new_parent: INodeNo,
        new_name: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        self.moved_on(request);
        let how = match flags {
            flags if flags.is_empty() => RenameMode::Replace,
            RenameFlags::RENAME_NOREPLACE => RenameMode::NoReplace,
            RenameFlags::RENAME_EXCHANGE => RenameMode::Exchange,
            _ => return reply.error(Errno::EINVAL),
        };
        let from = (ino(parent), name.as_bytes());
        let to = (ino(new_parent), new_name.as_bytes());
        empty(reply, self.fs.rename(from, to, how));
    }

    fn link(
        &self,
        request: &Request,
        number: INodeNo,
        parent: INodeNo,
        name: &OsStr,
        reply: ReplyEntry,
    ) {
        self.moved_on(request);
        self.entry(
            reply,
            self.fs.link(ino(number), ino(parent), name.as_bytes()),
        );
    }

    /// Open files have no state here, so the kernel need not send further opens. Lookup counts track files that are open and
    /// unlinked.
    fn open(&self, _: &Request, _: INodeNo, _: OpenFlags, _: bool, reply: ReplyOpen) {
        if self.direct {
            return reply.opened(FileHandle(0), DIRECT);
        }
        reply.error(Errno::ENOSYS);
    }

    fn opendir(&self, _: &Request, _: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        reply.error(Errno::ENOSYS);
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: Mode,
        _: Mode,
        _: OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        self.moved_on(request);
        let parent = ino(parent);
        let name = name.as_bytes();
        let mode = type_bits(FileType::RegularFile) | permissions(mode);
        let made = self
            .fs
            .make(parent, name, mode, 0, self.stored_owner(owner));
        match made {
            Ok(attributes) => {
                let ttl = &self.cached_for;
                let attr = self.attr(&attributes);
                let flags = if self.direct {
                    DIRECT
                } else {
                    FopenFlags::FOPEN_KEEP_CACHE
                };
                reply.created(ttl, &attr, GENERATION, FileHandle(0), flags);
            }
            Err(error) => reply.error(errno(&error)),
        }
    }

    fn read(
        &self,
        _: &Request,
        number: INodeNo,
        _: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyData,
    ) {
        self.prefetcher.note_read(ino(number), offset, size);
        let fs = self.fs.clone();
        let read = move || match fs.read(ino(number), offset, size as usize) {
            Ok(data) => reply.data(&data),
            Err(error) => reply.error(errno(&error)),
        };
        self.waiting.run(read);
    }

    fn write(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        offset: u64,
        data: &[u8],
        write_flags: WriteFlags,
        flags: OpenFlags,
        _: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        // A write-back of mapped memory is not part of a `write()`.
        let mapped = write_flags.contains(WriteFlags::FUSE_WRITE_CACHE);
        // A small direct write arrives whole: the kernel splits one only at the maximum request size. It sends no sync after a
        // direct write.
        let is_complete =
            self.direct && data.len() < REQUEST_BYTES_MAX as usize / 2 && !self.fs.has_open_holds();
        let syncs = self.direct && flags.0 & nix::libc::O_DSYNC != 0;
        let thread = (!mapped && !is_complete).then(|| request.pid());
        let data = Bytes::copy_from_slice(data);
        let fs = self.fs.clone();
        let write = move || {
            let mut written = fs.write(ino(number), offset, &data, thread);
            if syncs {
                written = written.and_then(|()| fs.sync(ino(number), true));
            }
            match written {
                Ok(()) => reply.written(u32::try_from(data.len()).expect("within a request")),
                Err(error) => reply.error(errno(&error)),
            }
        };
        if syncs || self.fs.has_open_holds() {
            self.waiting.run(write);
        } else {
            write();
        }
    }

    fn flush(&self, request: &Request, _: INodeNo, _: FileHandle, _: LockOwner, reply: ReplyEmpty) {
        self.moved_on(request);
        reply.ok();
    }

    fn fsync(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        datasync: bool,
        reply: ReplyEmpty,
    ) {
        self.sync(request, number, datasync, reply);
    }

    fn fsyncdir(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        datasync: bool,
        reply: ReplyEmpty,
    ) {
        self.sync(request, number, datasync, reply);
    }

    fn readdir(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        offset: u64,
        mut reply: ReplyDirectory,
    ) {
        self.moved_on(request);
        let listed = self.fs.list(ino(number), offset, false, |name, at, found| {
            let name = OsStr::from_bytes(name);
            reply.add(INodeNo(found.ino.0), at, kind(found.mode), name)
        });
        match listed {
            Ok(()) => reply.ok(),
            Err(error) => reply.error(errno(&error)),
        }
    }

    fn readdirplus(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        offset: u64,
        mut reply: ReplyDirectoryPlus,
    ) {
        self.moved_on(request);
        let listed = self.fs.list(ino(number), offset, true, |name, at, found| {
            let name = OsStr::from_bytes(name);
            let ttl = &self.cached_for;
            reply.add(at, name, ttl, &self.attr(found), GENERATION)
        });
        match listed {
            Ok(()) => reply.ok(),
            Err(error) => reply.error(errno(&error)),
        }
    }

    fn statfs(&self, _: &Request, _: INodeNo, reply: ReplyStatfs) {
        let statistics = self.fs.statistics();
        let page_bytes = u32::try_from(statistics.page_bytes).expect("pages are small");
        let free = statistics.pages_max - statistics.pages_used;
        let blocks = statistics.pages_max;
        let inodes = statistics.inodes;
        reply.statfs(
            blocks,
            free,
            free,
            inodes.saturating_add(free),
            free,
            page_bytes,
            NAME_BYTES_MAX,
            page_bytes,
        );
    }

    // Refuses extended attributes. The kernel caches that refusal, and stops asking for them before each write.
    fn setxattr(
        &self,
        _: &Request,
        _: INodeNo,
        _: &OsStr,
        _: &[u8],
        _: XattrFlags,
        _: u32,
        _: bool,
        reply: ReplyEmpty,
    ) {
        reply.error(Errno::ENOSYS);
    }

    fn getxattr(&self, _: &Request, _: INodeNo, _: &OsStr, _: u32, reply: ReplyXattr) {
        reply.error(Errno::ENOSYS);
    }

    fn listxattr(&self, _: &Request, _: INodeNo, _: u32, reply: ReplyXattr) {
        reply.error(Errno::ENOSYS);
    }

    fn removexattr(&self, _: &Request, _: INodeNo, _: &OsStr, reply: ReplyEmpty) {
        reply.error(Errno::ENOSYS);
    }

    fn fallocate(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        offset: u64,
        length: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        self.moved_on(request);
        let Some(how) = allocation(mode.bits()) else {
            return reply.error(Errno::EOPNOTSUPP);
        };
        empty(reply, self.fs.allocate(ino(number), offset, length, how));
    }

    fn lseek(
        &self,
        request: &Request,
        number: INodeNo,
        _: FileHandle,
        offset: u64,
        whence: Whence,
        reply: ReplyLseek,
    ) {
        self.moved_on(request);
        match self.fs.seek(ino(number), offset, sought(whence)) {
            Ok(at) => reply.offset(at),
            Err(error) => reply.error(errno(&error)),
        }
    }
}
