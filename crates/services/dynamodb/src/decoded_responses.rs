//! Reads between a process that passes items on encoded, and one of an older release, during a rolling upgrade.
//!
//! A request ends with [`AcceptsEncodedItems`], which an older node ignores as trailing bytes. It answers with decoded items, and
//! so does a newer node when the mark is missing. Everything above the RPC sees encoded items only.

use serde::{Deserialize, Deserializer, Serialize};

use quorate_dynamo_lang::{EncodedItem, ItemDecodeError};
use quorate_dynamo_store::ResultPage;

use crate::messages::PartitionResponse;

/// Whether the caller can read `PartitionResponse::Item` and `Page`. It follows the `PartitionRequest`.
#[derive(Debug, Clone, Copy, Serialize)]
pub(crate) struct AcceptsEncodedItems(pub(crate) bool);

impl<'de> Deserialize<'de> for AcceptsEncodedItems {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<AcceptsEncodedItems, D::Error> {
        // An older caller's request ends here.
        let is_marked = matches!(bool::deserialize(from), Ok(true));
        Ok(AcceptsEncodedItems(is_marked))
    }
}

impl PartitionResponse {
    /// The response as an older caller can read it.
    pub(crate) fn with_decoded_items(self) -> Result<PartitionResponse, ItemDecodeError> {
        Ok(match self {
            PartitionResponse::Item {
                item,
                bytes,
                version,
            } => PartitionResponse::DecodedItem {
                item: item.as_ref().map(EncodedItem::decode).transpose()?,
                bytes,
                version,
            },
            PartitionResponse::Page(page) => PartitionResponse::DecodedPage(page.decode()?),
            other => other,
        })
    }

    /// An older node's response as this release gives it.
    pub(crate) fn with_encoded_items(self) -> PartitionResponse {
        match self {
            PartitionResponse::DecodedItem {
                item,
                bytes,
                version,
            } => PartitionResponse::Item {
                item: item.as_ref().map(EncodedItem::from),
                bytes,
                version,
            },
            PartitionResponse::DecodedPage(page) => PartitionResponse::Page(ResultPage::from(page)),
            other => other,
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_dynamo_lang::{AttributeValue, Item};

    use super::*;
    use crate::messages::{PartitionRequest, PartitionRpcOperation};
    use crate::model::PartitionNumber;

    #[test]
    fn requests_are_read_with_and_without_the_mark() {
        let request = PartitionRequest {
            partition: PartitionNumber(7),
            op: PartitionRpcOperation::Measure,
        };
        let older = postcard::to_vec(&request).unwrap();
        let newer = postcard::to_vec(&(&request, AcceptsEncodedItems(true))).unwrap();
        let mark = |bytes| {
            let read: (PartitionRequest, AcceptsEncodedItems) =
                postcard::from_bytes(bytes).unwrap();
            read.1.0
        };
        assert_eq!((mark(&older), mark(&newer)), (false, true));
        let by_older_node: PartitionRequest = postcard::from_bytes(&newer).unwrap();
        assert_eq!(by_older_node.partition, request.partition);
    }

    #[test]
    fn an_older_release_gets_and_gives_its_own_bytes() {
        let item = Item::from([(String::from("k"), AttributeValue::S(String::from("v")))]);
        let read = PartitionResponse::Item {
            item: Some(EncodedItem::from(&item)),
            bytes: 2,
            version: 9,
        };
        let page = PartitionResponse::Page(ResultPage::from(ResultPage {
            items: vec![item],
            count: 1,
            scanned_count: 3,
            bytes: 2,
            fetched_units: 4,
            last: None,
        }));
        let released: [&[u8]; 2] = [
            &[0, 1, 1, 1, b'k', 0, 1, b'v', 2, 9],
            &[1, 1, 1, 1, b'k', 0, 1, b'v', 1, 3, 2, 4, 0],
        ];
        for (response, bytes) in [read, page].into_iter().zip(released) {
            let today = postcard::to_vec(&response).unwrap();
            let for_older = response.with_decoded_items().unwrap();
            assert_eq!(postcard::to_vec(&for_older).unwrap(), bytes);
            let from_older: PartitionResponse = postcard::from_bytes(bytes).unwrap();
            let converted = from_older.with_encoded_items();
            assert_eq!(postcard::to_vec(&converted).unwrap(), today);
        }
    }
}
