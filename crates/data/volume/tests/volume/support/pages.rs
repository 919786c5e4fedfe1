//! Test helpers that write and read a volume's pages.

use bytes::Bytes;
use quorate_volume::protocol::PageId;
use quorate_volume::{
    ConsistencyPointFlag, PageDevice, PageWrite, PageWriteContent, WritableVolume,
};

pub(crate) fn bytes(page: u64, offset: usize, data: &[u8]) -> PageWrite {
    PageWrite {
        page: PageId(page),
        content: PageWriteContent::Bytes {
            offset,
            data: Bytes::copy_from_slice(data),
        },
    }
}

pub(crate) fn put(volume: &WritableVolume, page: u64, text: &[u8]) {
    let lsn = volume.write(vec![bytes(page, 0, text)], ConsistencyPointFlag::Consistent);
    volume.sync(lsn.unwrap()).unwrap();
}

pub(crate) fn starts_with(pages: &impl PageDevice, page: u64, text: &[u8]) -> bool {
    pages.read(PageId(page)).unwrap().starts_with(text)
}
