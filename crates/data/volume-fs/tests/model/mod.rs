//! A simple reference model of files, folders and links.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use quorate_volume_fs::{FileSystem, FsError, Ino};

pub(crate) type ModelInodeId = u64;
pub(crate) const ROOT: ModelInodeId = 1;

#[derive(Clone, Debug)]
pub(crate) enum ModelInode {
    File(Arc<Vec<u8>>),
    Folder(BTreeMap<String, ModelInodeId>),
    Link(String),
}

/// The reference model of a file system: its files, folders and links by inode number.
#[derive(Clone, Debug)]
pub(crate) struct FileSystemModel {
    pub(crate) nodes: HashMap<ModelInodeId, ModelInode>,
}

impl FileSystemModel {
    pub(crate) fn new() -> FileSystemModel {
        let root = ModelInode::Folder(BTreeMap::new());
        FileSystemModel {
            nodes: HashMap::from([(ROOT, root)]),
        }
    }

    pub(crate) fn folder(&mut self, id: ModelInodeId) -> &mut BTreeMap<String, ModelInodeId> {
        match self.nodes.get_mut(&id) {
            Some(ModelInode::Folder(entries)) => entries,
            other => panic!("{id} is no folder: {other:?}"),
        }
    }

    pub(crate) fn data(&mut self, id: ModelInodeId) -> &mut Vec<u8> {
        match self.nodes.get_mut(&id) {
            Some(ModelInode::File(data)) => Arc::make_mut(data),
            other => panic!("{id} is no file: {other:?}"),
        }
    }

    fn is_folder(&self, id: ModelInodeId) -> bool {
        matches!(self.nodes[&id], ModelInode::Folder(_))
    }

    fn is_empty(&self, id: ModelInodeId) -> bool {
        matches!(&self.nodes[&id], ModelInode::Folder(entries) if entries.is_empty())
    }

    pub(crate) fn links(&self, id: ModelInodeId) -> u32 {
        let folders = self.nodes.values().filter_map(|node| match node {
            ModelInode::Folder(entries) => Some(entries),
            _ => None,
        });
        let names = folders.flat_map(|entries| entries.values());
        u32::try_from(names.filter(|other| **other == id).count()).unwrap()
    }

    fn lies_in(&self, id: ModelInodeId, above: ModelInodeId) -> bool {
        id == above
            || match &self.nodes[&above] {
                ModelInode::Folder(entries) => {
                    entries.values().any(|inner| self.lies_in(id, *inner))
                }
                _ => false,
            }
    }

    pub(crate) fn make(
        &mut self,
        parent: ModelInodeId,
        name: &str,
        id: ModelInodeId,
        node: ModelInode,
    ) {
        self.folder(parent).insert(name.to_owned(), id);
        self.nodes.insert(id, node);
    }

    pub(crate) fn check_new(&mut self, parent: ModelInodeId, name: &str) -> Result<(), FsError> {
        match self.folder(parent).contains_key(name) {
            true => Err(FsError::Exists),
            false => Ok(()),
        }
    }

    pub(crate) fn link(
        &mut self,
        id: ModelInodeId,
        parent: ModelInodeId,
        name: &str,
    ) -> Result<(), FsError> {
        if self.is_folder(id) {
            return Err(FsError::NotPermitted);
        }
        self.check_new(parent, name)?;
        self.folder(parent).insert(name.to_owned(), id);
        Ok(())
    }

    pub(crate) fn unlink(
        &mut self,
        parent: ModelInodeId,
        name: &str,
    ) -> Result<ModelInodeId, FsError> {
        let id = *self.folder(parent).get(name).ok_or(FsError::NotFound)?;
        if self.is_folder(id) {
            return Err(FsError::IsFolder);
        }
        self.folder(parent).remove(name);
        Ok(id)
    }

    pub(crate) fn remove_folder(
        &mut self,
        parent: ModelInodeId,
        name: &str,
    ) -> Result<(), FsError> {
        let id = *self.folder(parent).get(name).ok_or(FsError::NotFound)?;
        if !self.is_folder(id) {
            return Err(FsError::NotFolder);
        }
        if !self.is_empty(id) {
            return Err(FsError::NotEmpty);
        }
        self.folder(parent).remove(name);
        self.nodes.remove(&id);
        Ok(())
    }

    /// Renames a file or folder in the model file system, and returns the inode that it replaced, if any.
    pub(crate) fn rename(
        &mut self,
        (parent, name): (ModelInodeId, &str),
        (new_parent, new_name): (ModelInodeId, &str),
        exchange: bool,
    ) -> Result<Option<ModelInodeId>, FsError> {
        let from = *self.folder(parent).get(name).ok_or(FsError::NotFound)?;
        let to = self.folder(new_parent).get(new_name).copied();
        if self.lies_in(new_parent, from) && self.is_folder(from) {
            return Err(FsError::Invalid);
        }
        let Some(to) = to else {
            if exchange {
                return Err(FsError::NotFound);
            }
            self.folder(parent).remove(name);
            self.folder(new_parent).insert(new_name.to_owned(), from);
            return Ok(None);
        };
        if to == from {
            return Ok(None);
        }
        if exchange {
            if self.is_folder(to) && self.lies_in(parent, to) {
                return Err(FsError::Invalid);
            }
            self.folder(parent).insert(name.to_owned(), to);
            self.folder(new_parent).insert(new_name.to_owned(), from);
            return Ok(None);
        }
        match (self.is_folder(from), self.is_folder(to)) {
            (true, false) => return Err(FsError::NotFolder),
            (false, true) => return Err(FsError::IsFolder),
            (true, true) if !self.is_empty(to) => return Err(FsError::NotEmpty),
            _ => {}
        }
        self.folder(parent).remove(name);
        self.folder(new_parent).insert(new_name.to_owned(), from);
        Ok(Some(to))
    }

    /// Removes the inodes that have no links and are not in `open`.
    pub(crate) fn reap(&mut self, open: &[ModelInodeId]) {
        let gone = |id: &ModelInodeId| *id != ROOT && !open.contains(id) && self.links(*id) == 0;
        let gone: Vec<ModelInodeId> = self.nodes.keys().copied().filter(gone).collect();
        for id in gone {
            self.nodes.remove(&id);
        }
    }

    /// Panics unless the file system matches this model.
    pub(crate) fn assert_is(&self, fs: &FileSystem) {
        let mut seen = 0;
        self.assert_folder(fs, ROOT, &mut seen);
        fs.check().unwrap();
    }

    fn assert_folder(&self, fs: &FileSystem, folder: ModelInodeId, seen: &mut usize) {
        *seen += 1;
        let ModelInode::Folder(expected) = &self.nodes[&folder] else {
            panic!("{folder} is no folder");
        };
        let mut entries = fs.entries(Ino(folder)).unwrap();
        entries.sort_by(|a, b| a.name.cmp(&b.name));
        let found = entries.iter().map(|entry| {
            let name = String::from_utf8(entry.name.clone()).unwrap();
            (name, entry.attributes.ino.0)
        });
        let found: Vec<(String, ModelInodeId)> = found.collect();
        let expected: Vec<(String, ModelInodeId)> = expected.clone().into_iter().collect();
        assert_eq!(found, expected, "folder {folder}");
        for entry in entries {
            let id = entry.attributes.ino.0;
            match &self.nodes[&id] {
                ModelInode::Folder(_) => self.assert_folder(fs, id, seen),
                ModelInode::Link(target) => {
                    assert_eq!(fs.read_link(Ino(id)).unwrap(), target.as_bytes());
                }
                ModelInode::File(data) => {
                    assert_eq!(entry.attributes.links, self.links(id));
                    assert_eq!(entry.attributes.size, data.len() as u64);
                    let found = fs.read(Ino(id), 0, 1 << 30).unwrap();
                    if found != **data {
                        let differs = found.iter().zip(data.iter()).position(|(a, b)| a != b);
                        panic!("file {id} differs at byte {differs:?} of {}", data.len());
                    }
                }
            }
        }
    }
}
