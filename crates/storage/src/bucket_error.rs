//! Classifies S3 failures and gives each one an actionable message.

use std::fmt;
use std::time::Duration;

use aws_sdk_s3::error::{ProvideErrorMetadata, SdkError};

/// The underlying cause of a failed request.
pub type Cause = Box<dyn std::error::Error + Send + Sync>;

/// S3 error codes for rejected credentials, which can come with status 400.
const DENIED_CODES: [&str; 4] = [
    "ExpiredToken",
    "InvalidToken",
    "TokenRefreshRequired",
    "InvalidAccessKeyId",
];
/// S3 error codes for a request sent to the wrong region.
const WRONG_REGION_CODES: [&str; 3] = [
    "AuthorizationHeaderMalformed",
    "PermanentRedirect",
    "IllegalLocationConstraintException",
];

/// S3 error codes that ask for a later attempt, whatever their status. `OperationAborted` reports a concurrent write.
const THROTTLED_CODES: [&str; 2] = ["SlowDown", "OperationAborted"];

/// The kind of bucket operation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(usize)]
pub enum BucketOperation {
    /// Writing an object.
    Writing,
    /// Reading an object.
    Reading,
    /// Deleting an object.
    Removing,
    /// Listing objects.
    Listing,
}

impl BucketOperation {
    pub(super) const ALL: [Self; 4] = [Self::Writing, Self::Reading, Self::Removing, Self::Listing];
}

impl fmt::Display for BucketOperation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Writing => "write",
            Self::Reading => "read",
            Self::Removing => "remove",
            Self::Listing => "list",
        })
    }
}

/// A failed bucket operation.
#[derive(Debug, thiserror::Error)]
pub enum BucketError {
    /// The bucket does not exist.
    #[error("bucket {bucket} does not exist: create it, or correct --s3-bucket")]
    NoBucket {
        /// The bucket's name.
        bucket: String,
    },
    /// The credentials are invalid or lack permission.
    #[error(
        "S3 denied permission to {doing} {key:?} in bucket {bucket} ({code}): check AWS_ACCESS_KEY_ID, \
         AWS_SECRET_ACCESS_KEY or the profile, and the bucket policy. Renewed credentials in a profile are used at \
         once, but those in the environment need a restart"
    )]
    Denied {
        /// The bucket's name.
        bucket: String,
        /// The operation that failed.
        doing: BucketOperation,
        /// The object's key.
        key: String,
        /// The server's error code.
        code: String,
    },
    /// The object exists, but its storage class does not allow reads.
    #[error(
        "{key:?} in bucket {bucket} is in a cold storage class, such as Glacier, and cannot be read: restore the \
         object, and exclude this prefix from the lifecycle rule that moved it"
    )]
    ColdStorage {
        /// The bucket's name.
        bucket: String,
        /// The object's key.
        key: String,
    },
    /// The bucket is not in the configured region.
    #[error(
        "bucket {bucket} is not in the configured region ({code}): {message}. Set AWS_REGION, or the \
         region of the profile"
    )]
    Elsewhere {
        /// The bucket's name.
        bucket: String,
        /// The server's error code.
        code: String,
        /// The server's error message.
        message: String,
    },
    /// The request could not be built, because credentials are missing or the configuration is invalid.
    #[error(
        "cannot build a request to {doing} {key:?} in bucket {bucket} ({cause}): check AWS_REGION, \
         AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY"
    )]
    NotSent {
        /// The bucket's name.
        bucket: String,
        /// The operation that failed.
        doing: BucketOperation,
        /// The object's key.
        key: String,
        /// The underlying error.
        cause: Cause,
    },
    /// The server kept asking for fewer requests.
    #[error(
        "S3 is throttling the requests to {doing} {key:?} in bucket {bucket} ({code}): retry later, or raise the \
         bucket's rate limit"
    )]
    Throttled {
        /// The bucket's name.
        bucket: String,
        /// The operation that failed.
        doing: BucketOperation,
        /// The object's key.
        key: String,
        /// The server's error code.
        code: String,
        /// The delay that the server asked for.
        retry_after: Option<Duration>,
    },
    /// The server was unreachable, timed out or had an internal error, even after retries.
    #[error("S3 is not responding: can't {doing} {key:?} in bucket {bucket}: {cause}")]
    Unavailable {
        /// The bucket's name.
        bucket: String,
        /// The operation that failed.
        doing: BucketOperation,
        /// The object's key.
        key: String,
        /// The underlying error.
        cause: Cause,
    },
    /// The server rejected the request for another reason.
    #[error("S3 can't {doing} {key:?} in bucket {bucket} ({code}): {message}")]
    Refused {
        /// The bucket's name.
        bucket: String,
        /// The operation that failed.
        doing: BucketOperation,
        /// The object's key.
        key: String,
        /// The server's error code.
        code: String,
        /// The server's error message.
        message: String,
    },
    /// A download was interrupted and could not be resumed.
    #[error("S3 returned only {bytes} bytes of {key:?} in bucket {bucket}")]
    Broken {
        /// The bucket's name.
        bucket: String,
        /// The object's key.
        key: String,
        /// The number of bytes received.
        bytes: usize,
        /// The underlying error, if known.
        cause: Option<Cause>,
    },
}

/// How strongly an error points to the credentials.
#[derive(Clone, Copy)]
pub(super) enum CredentialFault {
    Certain,
    Possible,
}

impl BucketError {
    pub(super) fn new<E>(
        bucket: &str,
        doing: BucketOperation,
        key: &str,
        error: SdkError<E>,
    ) -> Self
    where
        E: ProvideErrorMetadata + std::error::Error + Send + Sync + 'static,
    {
        let bucket = bucket.to_owned();
        let key = key.to_owned();
        match error {
            SdkError::ServiceError(error) => {
                let status = error.raw().status().as_u16();
                let meta = error.err().meta();
                let code = meta
                    .code()
                    .map_or_else(|| status.to_string(), str::to_owned);
                let message = meta.message().unwrap_or_default().to_owned();
                match status {
                    404 if code == "NoSuchBucket" => Self::NoBucket { bucket },
                    _ if code == "InvalidObjectState" => Self::ColdStorage { bucket, key },
                    301 | 308 => Self::Elsewhere {
                        bucket,
                        code,
                        message,
                    },
                    _ if WRONG_REGION_CODES.contains(&&*code) => Self::Elsewhere {
                        bucket,
                        code,
                        message,
                    },
                    _ if status == 401 || status == 403 || DENIED_CODES.contains(&&*code) => {
                        Self::Denied {
                            bucket,
                            doing,
                            key,
                            code,
                        }
                    }
                    _ if status == 429 || THROTTLED_CODES.contains(&&*code) => Self::Throttled {
                        bucket,
                        doing,
                        key,
                        code,
                        retry_after: error
                            .raw()
                            .headers()
                            .get("retry-after")
                            .and_then(|secs| secs.parse().ok())
                            .map(Duration::from_secs),
                    },
                    // Unlike other 5xx statuses, "not implemented" is permanent.
                    501 => Self::Refused {
                        bucket,
                        doing,
                        key,
                        code,
                        message,
                    },
                    500.. => Self::Unavailable {
                        bucket,
                        doing,
                        key,
                        cause: format!("{code}: {message}").into(),
                    },
                    _ => Self::Refused {
                        bucket,
                        doing,
                        key,
                        code,
                        message,
                    },
                }
            }
            SdkError::ConstructionFailure(_) => Self::NotSent {
                bucket,
                doing,
                key,
                cause: innermost(error),
            },
            SdkError::DispatchFailure(ref failure)
                if failure.is_user() || failure.is_other() && failure.as_other().is_none() =>
            {
                Self::NotSent {
                    bucket,
                    doing,
                    key,
                    cause: innermost(error),
                }
            }
            _ => Self::Unavailable {
                bucket,
                doing,
                key,
                cause: innermost(error),
            },
        }
    }

    /// Returns whether the error is permanent: retrying does not help until an operator fixes the configuration.
    pub fn is_permanent(&self) -> bool {
        matches!(
            self,
            Self::NoBucket { .. }
                | Self::Denied { .. }
                | Self::Elsewhere { .. }
                | Self::NotSent { .. }
        )
    }

    /// Returns `None` if other credentials would not help.
    pub(super) fn credential_fault(&self) -> Option<CredentialFault> {
        match self {
            Self::Denied { code, .. }
                if DENIED_CODES.contains(&&**code) || code == "SignatureDoesNotMatch" =>
            {
                Some(CredentialFault::Certain)
            }
            // The response to a HEAD request has no code, and an expired token gives status 400.
            Self::Refused { code, .. } if code == "400" => Some(CredentialFault::Certain),
            // A directory bucket rejects credentials when the SDK opens a session, before the request is sent.
            Self::Denied { .. } | Self::NotSent { .. } => Some(CredentialFault::Possible),
            _ => None,
        }
    }

    /// Returns whether the server rejected the SHA-256 checksum header as unsupported, without verifying the data.
    pub(super) fn refuses_sha256(&self) -> bool {
        matches!(self, Self::Refused { code, message, .. }
            if code == "NotImplemented" || message.contains("x-amz-checksum") || message.contains("x-amz-sdk-checksum"))
    }
}

/// Extracts the root cause. The SDK wraps it in several layers that add no information.
fn innermost<E: std::error::Error + Send + Sync + 'static>(error: SdkError<E>) -> Cause {
    let mut found: &dyn std::error::Error = &error;
    while let Some(source) = found.source() {
        found = source;
    }
    found.to_string().into()
}
