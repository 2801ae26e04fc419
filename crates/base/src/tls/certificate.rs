//! The fields of an X.509 certificate (RFC 5280, section 4.1) that rustls does not expose.
//!
//! `der` does the decoding. `x509-parser` would also name the fields, but adds ten crates to the build, two of them
//! procedural macros.

use der::asn1::{BitStringRef, GeneralizedTime, SequenceRef, UtcTime};
use der::{AnyRef, Decode as _, Reader as _, SliceReader, Tag, TagMode, TagNumber};

/// The object identifier 2.5.4.3.
const COMMON_NAME: &[u8] = &[0x55, 0x04, 0x03];

/// A certificate of any version. Only `signed` and `key_info` include their tag and length.
pub struct Certificate<'der> {
    /// Whether it has neither a version nor extensions.
    pub is_version_1: bool,
    /// The part that the issuer has signed.
    pub signed: &'der [u8],
    /// The signature's `AlgorithmIdentifier`.
    pub algorithm: &'der [u8],
    /// The issuer's signature.
    pub signature: &'der [u8],
    /// The issuer's name.
    pub issuer: &'der [u8],
    /// The `SubjectPublicKeyInfo`.
    pub key_info: &'der [u8],
    validity: &'der [u8],
    subject: &'der [u8],
}

impl<'der> Certificate<'der> {
    /// Returns `None` if the bytes are not a certificate.
    pub fn parse(der: &'der [u8]) -> Option<Self> {
        Self::decode(der).ok()
    }

    fn decode(der: &'der [u8]) -> der::Result<Self> {
        let mut parts = fields_of(der)?;
        let signed = parts.tlv_bytes()?;
        let _algorithm = sequence(&mut parts)?;
        let mut fields = fields_of(signed)?;
        let version = fields.context_specific::<u8>(TagNumber(0), TagMode::Explicit)?;
        let _serial_number = fields.tlv_bytes()?;
        // The order is that of the encoding.
        Ok(Self {
            signed,
            signature: BitStringRef::decode(&mut parts)?.raw_bytes(),
            algorithm: sequence(&mut fields)?,
            issuer: sequence(&mut fields)?,
            validity: sequence(&mut fields)?,
            subject: sequence(&mut fields)?,
            key_info: fields.tlv_bytes()?,
            is_version_1: version.is_none() && fields.is_finished(),
        })
    }

    /// The start and the end of the validity period, in Unix seconds. Like WebPKI, this refuses years before 1970.
    pub fn period_secs(&self) -> Option<(i64, i64)> {
        let mut times = SliceReader::new(self.validity).ok()?;
        let mut next_secs = || {
            let time = match Option::<UtcTime>::decode(&mut times).ok()? {
                Some(time) => time.to_unix_duration(),
                None => GeneralizedTime::decode(&mut times).ok()?.to_unix_duration(),
            };
            i64::try_from(time.as_secs()).ok()
        };
        Some((next_secs()?, next_secs()?))
    }

    /// Whether one of the subject's common names is `name`, in any case.
    pub fn has_common_name(&self, name: &str) -> bool {
        let is_match = |set: AnyRef<'_>| -> der::Result<bool> {
            let mut attribute = fields_of(set.value())?;
            let (kind, value) = (
                AnyRef::decode(&mut attribute)?,
                AnyRef::decode(&mut attribute)?,
            );
            Ok(kind == AnyRef::new(Tag::ObjectIdentifier, COMMON_NAME)?
                && value.value().eq_ignore_ascii_case(name.as_bytes()))
        };
        SliceReader::new(self.subject).is_ok_and(|mut sets| {
            std::iter::from_fn(|| AnyRef::decode(&mut sets).ok())
                .any(|set| is_match(set).unwrap_or(false))
        })
    }

    /// The subject's key.
    pub fn public_key(&self) -> Option<PublicKey<'der>> {
        PublicKey::parse(AnyRef::from_der(self.key_info).ok()?.value())
    }
}

/// The fields of a `SubjectPublicKeyInfo`.
pub struct PublicKey<'der> {
    /// The key's `AlgorithmIdentifier`, without its tag and length.
    pub algorithm: &'der [u8],
    /// The key itself.
    pub bytes: &'der [u8],
}

impl<'der> PublicKey<'der> {
    /// Reads the fields without the enclosing tag and length, as a trust anchor has them.
    pub fn parse(fields: &'der [u8]) -> Option<Self> {
        let mut fields = SliceReader::new(fields).ok()?;
        Some(Self {
            algorithm: sequence(&mut fields).ok()?,
            bytes: BitStringRef::decode(&mut fields).ok()?.as_bytes()?,
        })
    }
}

/// The contents of the next element, which must be a sequence.
fn sequence<'der>(reader: &mut SliceReader<'der>) -> der::Result<&'der [u8]> {
    <&SequenceRef>::decode(reader).map(SequenceRef::as_bytes)
}

fn fields_of(der: &[u8]) -> der::Result<SliceReader<'_>> {
    SliceReader::new(sequence(&mut SliceReader::new(der)?)?)
}
