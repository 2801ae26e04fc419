//! Decompresses response bodies according to `Content-Encoding`.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use async_compression::tokio::bufread::{
    BrotliDecoder, DeflateDecoder, GzipDecoder, ZlibDecoder, ZstdDecoder,
};
use async_compression::zstd::DParameter;
use axum::http::header::CONTENT_ENCODING;
use axum::http::{HeaderMap, HeaderName};
use tokio::io::{AsyncBufRead, AsyncRead, BufReader, ReadBuf};

/// A decompressed response body.
pub type DecodedBody = Box<dyn AsyncRead + Send + Unpin>;

/// Maximum number of stacked content codings.
const CODINGS_MAX: usize = 5;
/// RFC 9659 lets a decoder reject windows larger than 8 MiB.
const ZSTD_WINDOW_LOG_MAX: u32 = 23;

/// Besides these, all headers that start with `x-amz-checksum-` describe the encoded body.
const CHECKSUM_HEADERS: [&str; 7] = [
    "content-digest",
    "content-md5",
    "digest",
    "repr-digest",
    "x-goog-hash",
    "x-ms-blob-content-md5",
    "x-ms-content-crc64",
];

enum Coding {
    Gzip,
    Deflate,
    Brotli,
    Zstd,
}

/// Decodes the content codings that the headers list. If one is unknown or there are too many, the body is unchanged.
pub fn decoded(
    headers: &HeaderMap,
    body: impl AsyncBufRead + Send + Unpin + 'static,
) -> DecodedBody {
    let codings = codings(headers).unwrap_or_default();
    let mut left = codings.into_iter().rev();
    let Some(last) = left.next() else {
        return Box::new(body);
    };
    left.fold(decoder_for(last, body), |body, coding| {
        decoder_for(coding, BufReader::new(body))
    })
}

/// The checksum headers that would be false for the result of [`decoded`].
pub fn checksums_of_encoded_body(headers: &HeaderMap) -> Vec<HeaderName> {
    if codings(headers).is_none_or(|codings| codings.is_empty()) {
        return Vec::new();
    }
    let is_checksum =
        |name: &str| CHECKSUM_HEADERS.contains(&name) || name.starts_with("x-amz-checksum-");
    headers
        .keys()
        .filter(|name| is_checksum(name.as_str()))
        .cloned()
        .collect()
}

fn codings(headers: &HeaderMap) -> Option<Vec<Coding>> {
    let mut codings = Vec::new();
    for value in headers.get_all(CONTENT_ENCODING) {
        for name in value.to_str().ok()?.split(',') {
            codings.push(match name.trim().to_ascii_lowercase().as_str() {
                "gzip" | "x-gzip" => Coding::Gzip,
                "deflate" => Coding::Deflate,
                "br" => Coding::Brotli,
                "zstd" => Coding::Zstd,
                "identity" | "" => continue,
                _ => return None,
            });
        }
    }
    (codings.len() <= CODINGS_MAX).then_some(codings)
}

fn decoder_for(coding: Coding, body: impl AsyncBufRead + Send + Unpin + 'static) -> DecodedBody {
    match coding {
        Coding::Gzip => {
            let mut decoder = GzipDecoder::new(body);
            decoder.multiple_members(true);
            Box::new(decoder)
        }
        Coding::Deflate => Box::new(Deflate::Unknown(Some(body))),
        Coding::Brotli => Box::new(BrotliDecoder::new(body)),
        Coding::Zstd => {
            let window = [DParameter::window_log_max(ZSTD_WINDOW_LOG_MAX)];
            let mut decoder = ZstdDecoder::with_params(body, &window);
            decoder.multiple_members(true);
            Box::new(decoder)
        }
    }
}

/// The standard defines `deflate` as zlib, but some hosts send raw deflate. The first byte distinguishes them.
enum Deflate<R> {
    Unknown(Option<R>),
    Zlib(ZlibDecoder<R>),
    Bare(DeflateDecoder<R>),
}

impl<R: AsyncBufRead + Unpin> AsyncRead for Deflate<R> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            match &mut *self {
                Self::Zlib(decoder) => return Pin::new(decoder).poll_read(context, buffer),
                Self::Bare(decoder) => return Pin::new(decoder).poll_read(context, buffer),
                Self::Unknown(body) => {
                    let Some(reader) = body else {
                        return Poll::Ready(Ok(()));
                    };
                    let begin = ready!(Pin::new(reader).poll_fill_buf(context))?;
                    let is_zlib = begin.first().is_some_and(|byte| byte & 0x0f == 8);
                    if let Some(body) = body.take() {
                        *self = match is_zlib {
                            true => Self::Zlib(ZlibDecoder::new(body)),
                            false => Self::Bare(DeflateDecoder::new(body)),
                        };
                    }
                }
            }
        }
    }
}
