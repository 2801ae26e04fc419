//! Lists a bucket's objects.

use base::erased::boxed;

use super::bucket::{Bucket, COLD_STORAGE_CLASSES, Object};
use super::bucket_error::{BucketError, BucketOperation};

impl Bucket {
    /// Lists the objects in a folder, in no particular order. `folder` must be empty or end with a slash, because some
    /// buckets support no other prefixes.
    ///
    /// # Errors
    /// Fails if the server is unreachable or rejects the request.
    #[boxed]
    pub async fn list(&self, folder: &str) -> Result<Vec<Object>, BucketError> {
        let listed = self.list_all(folder, None).await;
        self.record_health(BucketOperation::Listing, listed)
    }

    /// Lists the objects that are in no folder.
    ///
    /// # Errors
    /// Fails if the server is unreachable or rejects the request.
    #[boxed]
    pub async fn list_top_level(&self) -> Result<Vec<Object>, BucketError> {
        let listed = self.list_all("", Some("/")).await;
        self.record_health(BucketOperation::Listing, listed)
    }

    async fn list_all(
        &self,
        folder: &str,
        delimiter: Option<&str>,
    ) -> Result<Vec<Object>, BucketError> {
        let mut found = Vec::new();
        let mut token = None;
        loop {
            let page = self.send(BucketOperation::Listing, folder, |client| {
                let listing = client.list_objects_v2().bucket(&self.name);
                let listing = listing.prefix(self.key(folder));
                let listing = listing.set_delimiter(delimiter.map(str::to_owned));
                listing.set_continuation_token(token.clone()).send()
            });
            let page = page.await?;
            for object in page.contents() {
                let key = object.key().and_then(|key| key.strip_prefix(&self.prefix));
                found.extend(key.map(|key| {
                    Object {
                        key: key.to_owned(),
                        bytes: u64::try_from(object.size().unwrap_or_default()).unwrap_or(0),
                        age: self.clock.since(object.last_modified()),
                        sha256: None,
                        is_cold: object
                            .storage_class()
                            .is_some_and(|class| COLD_STORAGE_CLASSES.contains(&class.as_str())),
                    }
                }));
            }
            let next = page
                .next_continuation_token
                .filter(|next| !next.is_empty() && Some(next) != token.as_ref());
            token = match next {
                Some(next) => Some(next),
                // Callers draw conclusions from what a listing lacks.
                None if page.is_truncated == Some(true) => {
                    return Err(BucketError::Unavailable {
                        bucket: self.name.clone(),
                        doing: BucketOperation::Listing,
                        key: self.key(folder),
                        cause: "the listing is truncated, and has no continuation token".into(),
                    });
                }
                None => return Ok(found),
            };
        }
    }
}
