//! Renders an SVG image as PNG, for clients that cannot display SVG.
//!
//! The node requests this in a separate stateless run. An image that exhausts time or memory, or crashes the renderer,
//! therefore affects neither the run that returned it nor a session.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex, PoisonError};

use resvg::tiny_skia::{Color, Pixmap, Transform};
use resvg::usvg::{self, fontdb};
use worker_protocol::{Done, ErrorKind, Run, ScriptError};

use crate::checksum::crc32;

/// A larger image is scaled down until its longer side has this length.
const SIDE_PIXELS_MAX: f32 = 2000.0;
/// The scales that are tried in turn until the PNG fits the result limit.
const REDUCTIONS: [f32; 3] = [1.0, 0.5, 0.25];
const COMPRESSION_LEVEL: u8 = 6;
/// Maximum number of characters that the warning about missing glyphs lists.
const MISSING_SHOWN_MAX: usize = 10;
const NAMESPACE: &str = "http://www.w3.org/2000/svg";

#[derive(Debug, thiserror::Error)]
enum RenderError {
    #[error("the SVG is invalid: {0}")]
    Invalid(#[from] usvg::Error),
    #[error("the PNG is larger than the result limit of {bytes_max} bytes")]
    TooLarge { bytes_max: u64 },
}

/// Handles a run whose code is an SVG document. The reply has either the PNG as its picture, or an error.
pub fn render_run(run: &Run) -> Done {
    let bytes_max = run.limits.as_ref().map_or(1 << 20, |it| it.result_bytes);
    let mut done = Done::default();
    let missing = Mutex::new(BTreeSet::<char>::new());
    match render_with(&run.code, bytes_max, &options(&missing)) {
        Ok(png) => done.handed.get_or_insert_default().picture = Some(png),
        Err(error) => {
            done.error = Some(ScriptError {
                kind: ErrorKind::ResultUnrenderable as i32,
                name: "Error".to_owned(),
                message: error.to_string(),
                ..ScriptError::default()
            });
        }
    }
    let missing = missing.into_inner().unwrap_or_else(PoisonError::into_inner);
    if !missing.is_empty() {
        let examples: String = missing.iter().take(MISSING_SHOWN_MAX).collect();
        done.warnings.push(format!(
            "the PNG shows empty boxes for characters that its font lacks, such as {examples:?}; the SVG is intact"
        ));
    }
    done
}

fn render_with(
    svg: &str,
    bytes_max: u64,
    options: &usvg::Options<'_>,
) -> Result<Vec<u8>, RenderError> {
    let tree = usvg::Tree::from_str(&with_namespace(svg.trim_start()), options)?;
    let longer_side = tree.size().width().max(tree.size().height());
    let scale = (SIDE_PIXELS_MAX / longer_side).min(1.0);
    REDUCTIONS
        .into_iter()
        .map(|reduction| encode_png(&rasterize(&tree, scale * reduction)))
        .find(|png| png.len() as u64 <= bytes_max)
        .ok_or(RenderError::TooLarge { bytes_max })
}

/// Adds the SVG namespace, which markup that was written for an HTML page usually omits.
fn with_namespace(svg: &str) -> Cow<'_, str> {
    if svg.contains(NAMESPACE) {
        return svg.into();
    }
    svg.replacen("<svg", &format!(r#"<svg xmlns="{NAMESPACE}""#), 1)
        .into()
}

/// Draws all text in one font and ignores `<image>` elements, whose default resolver would try to open files.
/// Adds characters that the font lacks to `missing`.
fn options(missing: &Mutex<BTreeSet<char>>) -> usvg::Options<'_> {
    let mut fonts = fontdb::Database::new();
    // The condensed variant is about as wide as the fonts that most charts are laid out for.
    let data = Arc::new(dejavu::sans_condensed::regular());
    let faces = fonts.load_font_source(fontdb::Source::Binary(data));
    let font = faces.first().copied();
    usvg::Options {
        font_size: 16.0,
        fontdb: Arc::new(fonts),
        font_resolver: usvg::FontResolver {
            select_font: Box::new(move |_, _| font),
            select_fallback: Box::new(move |character, _, _| {
                missing
                    .lock()
                    .unwrap_or_else(PoisonError::into_inner)
                    .insert(character);
                None
            }),
        },
        image_href_resolver: usvg::ImageHrefResolver {
            resolve_data: Box::new(|_, _, _| None),
            resolve_string: Box::new(|_, _| None),
        },
        ..usvg::Options::default()
    }
}

/// Draws on white, because black lines and text on a transparent background vanish in a dark viewer.
fn rasterize(tree: &usvg::Tree, scale: f32) -> Pixmap {
    let [width, height] = [tree.size().width(), tree.size().height()]
        .map(|side| (side * scale).round().clamp(1.0, SIDE_PIXELS_MAX) as u32);
    let mut pixmap = Pixmap::new(width, height).expect("a small, non-empty size");
    pixmap.fill(Color::WHITE);
    let transform = Transform::from_scale(scale, scale);
    resvg::render(tree, transform, &mut pixmap.as_mut());
    pixmap
}

/// Encodes an opaque image. `Pixmap::encode_png` is not usable, because it calls `crc32fast`: see [`crate::checksum`].
fn encode_png(pixmap: &Pixmap) -> Vec<u8> {
    const EIGHT_BIT_RGB: [u8; 5] = [8, 2, 0, 0, 0];
    const NO_FILTER: u8 = 0;

    let mut rows = Vec::with_capacity(pixmap.data().len());
    for row in pixmap.pixels().chunks(pixmap.width() as usize) {
        rows.push(NO_FILTER);
        rows.extend(row.iter().flat_map(|it| [it.red(), it.green(), it.blue()]));
    }
    let [width, height] = [pixmap.width(), pixmap.height()].map(u32::to_be_bytes);
    let header = [&width[..], &height, &EIGHT_BIT_RGB].concat();
    let data = crate::zlib::compress(&rows, COMPRESSION_LEVEL);

    let mut png = b"\x89PNG\r\n\x1a\n".to_vec();
    for (kind, content) in [(b"IHDR", &header[..]), (b"IDAT", &data), (b"IEND", &[])] {
        png.extend((content.len() as u32).to_be_bytes());
        png.extend(kind);
        png.extend(content);
        png.extend(crc32(crc32(0, kind), content).to_be_bytes());
    }
    png
}

#[cfg(test)]
mod tests {
    use super::*;

    const BYTES_MAX: u64 = 1 << 20;

    fn render(svg: &str, bytes_max: u64) -> Result<Vec<u8>, RenderError> {
        let missing = Mutex::default();
        render_with(svg, bytes_max, &options(&missing))
    }

    fn rendered(svg: &str) -> Pixmap {
        let png = render(svg, BYTES_MAX).expect("a valid SVG");
        Pixmap::decode_png(&png).expect("a valid PNG")
    }

    fn rgb(pixmap: &Pixmap, x: u32, y: u32) -> [u8; 3] {
        let pixel = pixmap.pixel(x, y).expect("a pixel inside the image");
        [pixel.red(), pixel.green(), pixel.blue()]
    }

    fn is_blank(pixmap: &Pixmap) -> bool {
        pixmap.data().iter().all(|byte| *byte == 255)
    }

    #[test]
    fn shapes_are_drawn_on_white() {
        let rect = r#"<rect width="10" height="10" fill="red"/>"#;
        for namespace in [String::new(), format!(r#"xmlns="{NAMESPACE}""#)] {
            let image = rendered(&format!(
                r#" <svg {namespace} viewBox="0 0 30 20">{rect}</svg>"#
            ));
            assert_eq!((image.width(), image.height()), (30, 20));
            assert_eq!(rgb(&image, 5, 5), [255, 0, 0]);
            assert_eq!(rgb(&image, 20, 15), [255, 255, 255]);
        }
    }

    #[test]
    fn text_in_any_font_is_drawn() {
        let text = r#"<text y="20" font-family="Unknown" font-weight="bold">Größe</text>"#;
        let image = rendered(&format!(r#"<svg width="80" height="30">{text}</svg>"#));
        assert!(!is_blank(&image));
    }

    #[test]
    fn linked_images_are_ignored() {
        let link = r#"<image href="picture.svg" width="9" height="9"/>"#;
        let image = rendered(&format!(r#"<svg width="9" height="9">{link}</svg>"#));
        assert!(is_blank(&image));
    }

    #[test]
    fn huge_images_are_scaled_down() {
        let image = rendered(r#"<svg width="1e9" height="10"/>"#);
        assert_eq!((image.width(), image.height()), (2000, 1));
    }

    #[test]
    fn the_result_limit_reduces_the_image_or_fails() {
        let svg = r#"<svg width="400" height="400"><circle cx="200" cy="200" r="190"/></svg>"#;
        let full_bytes = render(svg, BYTES_MAX).expect("a valid SVG").len() as u64;
        let png = render(svg, full_bytes - 1).expect("a smaller image");
        assert_eq!(Pixmap::decode_png(&png).expect("a valid PNG").width(), 200);
        assert!(matches!(render(svg, 10), Err(RenderError::TooLarge { .. })));
    }

    #[test]
    fn invalid_documents_are_reported() {
        for svg in [
            "",
            "<svg",
            "<svg><g></svg>",
            "<html/>",
            r#"<svg width="0" height="0"/>"#,
        ] {
            assert!(
                matches!(render(svg, BYTES_MAX), Err(RenderError::Invalid(_))),
                "{svg}"
            );
        }
    }
}
