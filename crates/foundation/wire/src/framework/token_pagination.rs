//! Pagination of lists. A token is the key of the last item returned, so it stays valid if that item is deleted.

use super::{ApiHandlerError, TrackedParameter};

/// The page that a request asks for.
pub struct TokenPageRequest {
    size: usize,
    after: Option<Vec<u8>>,
}

impl TokenPageRequest {
    /// Describes a page of at most `size` items, which starts after the position in the pagination token.
    pub fn new(
        size: u64,
        token: &TrackedParameter<String>,
    ) -> Result<TokenPageRequest, ApiHandlerError> {
        let after = token.non_empty().map(hex::decode).transpose();
        Ok(TokenPageRequest {
            size: usize::try_from(size).unwrap_or(usize::MAX),
            after: after.map_err(|_| ApiHandlerError::BadToken(token.name))?,
        })
    }

    /// The page's items in the order of their keys, and the token of the next page if there is one.
    pub fn cut<T>(&self, items: impl IntoIterator<Item = (String, T)>) -> (Vec<T>, Option<String>) {
        let mut items = Vec::from_iter(
            items
                .into_iter()
                .filter(|(key, _)| Some(key.as_bytes()) > self.after.as_deref()),
        );
        items.sort_by(|a, b| a.0.cmp(&b.0));
        let has_more = items.len() > self.size;
        items.truncate(self.size);
        let token = items
            .last()
            .filter(|_| has_more)
            .map(|(key, _)| hex::encode(key));
        (items.into_iter().map(|(_, item)| item).collect(), token)
    }
}

/// Gives already sorted items their positions as pagination keys.
pub fn by_position<T>(items: impl IntoIterator<Item = T>) -> impl Iterator<Item = (String, T)> {
    items
        .into_iter()
        .enumerate()
        .map(|(position, item)| (format!("{position:08}"), item))
}
