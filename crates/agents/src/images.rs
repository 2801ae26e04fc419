//! Checks the images of messages and tool results, and limits their number in a conversation.

use std::sync::Arc;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use models::{Image, Message, Model};
use worker_protocol::picture_type;

use super::host::LoopHost;
use super::{AgentImage, Agents, Error};

/// In base64 this is 5 MB, which all providers accept.
const IMAGE_BYTES_MAX: usize = 3_750_000;
const SIDE_PIXELS_MAX: usize = 8000;
/// The limit for one message, and for the results of one turn.
const TURN_MAX: ImageLoad = ImageLoad {
    count: 8,
    base64_bytes: 10_000_000,
};
/// A conversation with more than this is compacted.
pub(super) const REQUEST_MAX: ImageLoad = ImageLoad {
    count: 20,
    base64_bytes: 16_000_000,
};
/// Tools add no images to an agent that has stored this much, because a fork or report loads all events.
const STORED_BASE64_BYTES_MAX: usize = 64 << 20;

/// Replaces an image without which the provider accepted a request.
pub(super) const REJECTED: &str =
    "[An image is omitted, because the provider rejected it. Tell the user.]";
/// Replaces an image that arrived just before a compaction.
pub(super) const POSTPONED: &str =
    "[An image is omitted. Note in the summary that you have yet to look at it.]";

/// Why a model cannot get an image.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum ImageError {
    #[error("it is not a valid PNG, JPEG, GIF or WebP file")]
    Format,
    #[error("it has {bytes} bytes, and the limit is {IMAGE_BYTES_MAX}: scale it down")]
    Bytes { bytes: usize },
    #[error(
        "it has {width}x{height} pixels, and the limit is {SIDE_PIXELS_MAX} on each side: scale it down"
    )]
    Pixels { width: usize, height: usize },
    #[error(
        "{model} does not accept {media_type}; `vision` in [models.options] says whether a model accepts images"
    )]
    NotAccepted { model: String, media_type: String },
    #[error("at most {} images of together {} bytes can be sent at once", TURN_MAX.count, TURN_MAX.base64_bytes / 4 * 3)]
    TooMany,
    #[error("this agent has stored its maximum of {} MiB of images", STORED_BASE64_BYTES_MAX >> 20)]
    AgentFull,
}

/// The number and size of some images.
#[derive(Clone, Copy, Default)]
pub(super) struct ImageLoad {
    count: usize,
    base64_bytes: usize,
}

impl ImageLoad {
    pub fn of(messages: &[Arc<Message>]) -> Self {
        messages
            .iter()
            .fold(Self::default(), |load, message| match &**message {
                Message::Image(image) => load.with(image),
                _ => load,
            })
    }

    fn with(self, image: &Image) -> Self {
        Self {
            count: self.count + 1,
            base64_bytes: self.base64_bytes + image.base64.len(),
        }
    }

    pub fn exceeds(self, limit: Self) -> bool {
        self.count > limit.count || self.base64_bytes > limit.base64_bytes
    }
}

/// The media type of a file in a format that models accept.
pub(super) fn raster_type(bytes: &[u8]) -> Option<&'static str> {
    picture_type(bytes).filter(|media_type| *media_type != "image/svg+xml")
}

/// Encodes an image and describes it. Only the header is checked, so that the node decodes no untrusted pixels.
fn encode(bytes: &[u8]) -> Result<(Image, String), ImageError> {
    let media_type = raster_type(bytes).ok_or(ImageError::Format)?;
    if bytes.len() > IMAGE_BYTES_MAX {
        return Err(ImageError::Bytes { bytes: bytes.len() });
    }
    let imagesize::ImageSize { width, height } =
        imagesize::blob_size(bytes).map_err(|_| ImageError::Format)?;
    if width.min(height) == 0 {
        return Err(ImageError::Format);
    }
    if width.max(height) > SIDE_PIXELS_MAX {
        return Err(ImageError::Pixels { width, height });
    }
    let image = Image {
        media_type: media_type.to_owned(),
        base64: BASE64_STANDARD.encode(bytes),
    };
    Ok((image, format!("{media_type}, {width}x{height} pixels")))
}

/// Like [`encode`], for an image that `model` gets together with others.
fn admit(bytes: &[u8], model: &Model, others: ImageLoad) -> Result<(Image, String), ImageError> {
    let (image, description) = encode(bytes)?;
    if !model.accepts_image(&image.media_type) {
        return Err(ImageError::NotAccepted {
            model: model.name().to_owned(),
            media_type: image.media_type,
        });
    }
    if others.with(&image).exceeds(TURN_MAX) {
        return Err(ImageError::TooMany);
    }
    Ok((image, description))
}

/// The position after the model's last turn. No signature covers the messages from there on.
fn unseen_start(messages: &[Arc<Message>]) -> usize {
    let last_turn = messages
        .iter()
        .rposition(|message| matches!(**message, Message::Assistant(_)));
    last_turn.map_or(0, |index| index + 1)
}

/// Replaces the images after the model's last turn with `text`. Returns whether there were any.
pub(super) fn omit_unseen(messages: &mut [Arc<Message>], text: &str) -> bool {
    let start = unseen_start(messages);
    let mut has_images = false;
    for message in &mut messages[start..] {
        if matches!(**message, Message::Image(_)) {
            *message = Arc::new(Message::User {
                text: text.to_owned(),
            });
            has_images = true;
        }
    }
    has_images
}

impl Agents {
    /// Validates and encodes the images of a message.
    pub(super) fn message_images(
        &self,
        given: &[AgentImage],
        model: &Model,
    ) -> Result<Vec<Image>, Error> {
        let mut images = Vec::new();
        let mut load = ImageLoad::default();
        for (index, image) in given.iter().enumerate() {
            let (image, _) = admit(&image.base64.0, model, load).map_err(|error| {
                Error::invalid("images", format!("image {} is refused: {error}", index + 1))
            })?;
            load = load.with(&image);
            images.push(image);
        }
        Ok(images)
    }
}

impl LoopHost {
    /// Validates and encodes the image of a tool result, and describes it.
    pub(super) fn result_image(
        &self,
        bytes: &[u8],
        model: &Model,
    ) -> Result<(Image, String), ImageError> {
        if self.transcript.stored_image_bytes >= STORED_BASE64_BYTES_MAX {
            return Err(ImageError::AgentFull);
        }
        let messages = &self.transcript.messages;
        admit(
            bytes,
            model,
            ImageLoad::of(&messages[unseen_start(messages)..]),
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gif(width: u16, bytes: usize) -> Vec<u8> {
        let mut file = [b"GIF89a", &width.to_le_bytes()[..], &[2, 0]].concat();
        file.resize(bytes, 0);
        file
    }

    #[test]
    fn checks_the_format_and_the_limits() {
        assert_eq!(
            encode(&gif(8000, 32)).unwrap().1,
            "image/gif, 8000x2 pixels"
        );
        let bytes = IMAGE_BYTES_MAX + 1;
        for (file, error) in [
            (
                gif(8001, 32),
                ImageError::Pixels {
                    width: 8001,
                    height: 2,
                },
            ),
            (gif(1, bytes), ImageError::Bytes { bytes }),
            (gif(0, 32), ImageError::Format),
            (gif(1, 7), ImageError::Format),
            (
                b"\xff\xd8\xff\xe0\0\0\0\0\0\0\0\0\0\0".to_vec(),
                ImageError::Format,
            ),
            (b"<svg xmlns='x'></svg>".to_vec(), ImageError::Format),
        ] {
            assert_eq!(encode(&file), Err(error));
        }
    }
}
