//! The packets of MySQL's connection phase, as its protocol documentation describes them.

use super::LoginError;
use super::peer::Peer;

// Capability flags.
const CONNECT_WITH_DB: u32 = 1 << 3;
const COMPRESS: u32 = 1 << 5;
const PROTOCOL_41: u32 = 1 << 9;
pub(super) const SSL: u32 = 1 << 11;
const SECURE_CONNECTION: u32 = 1 << 15;
const PLUGIN_AUTH: u32 = 1 << 19;
const CONNECT_ATTRS: u32 = 1 << 20;
const PLUGIN_AUTH_LENENC_DATA: u32 = 1 << 21;
const ZSTD_COMPRESSION: u32 = 1 << 26;
const MULTI_FACTOR_AUTHENTICATION: u32 = 1 << 28;
/// Compression would hide the password from the mask, and the node has only one factor.
const WITHHELD: u32 = COMPRESS | ZSTD_COMPRESSION | MULTI_FACTOR_AUTHENTICATION;

const PROTOCOL_VERSION: u8 = 10;
/// The part of a client's response before its user name. By itself, it asks for TLS.
pub(super) const FIXED_BYTES: usize = 32;
const NONCE_BYTES: usize = 20;

/// A packet without its length.
pub(super) struct Packet {
    pub sequence: u8,
    pub body: Vec<u8>,
}

impl Packet {
    pub async fn read(peer: &mut Peer) -> Result<Self, LoginError> {
        let [low, middle, high, sequence] = peer.take_array().await?;
        let length = u32::from_le_bytes([low, middle, high, 0]);
        let body = peer.take(length as usize).await?.to_vec();
        Ok(Self { sequence, body })
    }

    /// Sends the packet that follows the one numbered `previous`.
    pub async fn send_after(peer: &mut Peer, previous: u8, body: &[u8]) -> Result<(), LoginError> {
        let mut header = (body.len() as u32).to_le_bytes();
        header[3] = previous.wrapping_add(1);
        peer.send(&[&header, body].concat()).await
    }
}

/// Reads fields from the front of a packet.
pub(super) struct Fields<'a>(pub &'a [u8]);

impl<'a> Fields<'a> {
    fn bytes(&mut self, count: usize) -> Option<&'a [u8]> {
        self.0.split_off(..count)
    }

    fn integer(&mut self, byte_count: usize) -> Option<u32> {
        let digits = self.bytes(byte_count)?.iter().rev();
        Some(digits.fold(0, |value, digit| value << 8 | u32::from(*digit)))
    }

    /// A string that ends with NUL, or with the packet.
    pub fn string(&mut self) -> &'a [u8] {
        let length = memchr::memchr(0, self.0).unwrap_or(self.0.len());
        let (string, rest) = self.0.split_at(length);
        self.0 = rest.get(1..).unwrap_or_default();
        string
    }

    fn length_encoded_bytes(&mut self) -> Option<&'a [u8]> {
        let length = match self.integer(1)? {
            0xfc => self.integer(2)?,
            0xfd => self.integer(3)?,
            0xfb.. => return None,
            length => length,
        };
        self.bytes(length as usize)
    }
}

/// The server's first packet.
pub(super) struct Greeting<'a> {
    packet: &'a [u8],
    /// The offset of the lower half of the capabilities.
    capabilities_at: usize,
    pub capabilities: u32,
    pub nonce: Vec<u8>,
    pub plugin: &'a [u8],
}

impl<'a> Greeting<'a> {
    pub fn parse(packet: &'a [u8]) -> Option<Self> {
        let mut fields = Fields(packet.strip_prefix(&[PROTOCOL_VERSION])?);
        let _server_version = fields.string();
        let _connection_id = fields.bytes(4)?;
        let nonce_start = &fields.bytes(9)?[..8];
        let capabilities_at = packet.len() - fields.0.len();
        let lower = fields.integer(2)?;
        let _character_set_and_status = fields.bytes(3)?;
        let capabilities = fields.integer(2)? << 16 | lower;
        let nonce_bytes = fields.integer(1)? as usize;
        let _reserved = fields.bytes(10)?;
        let nonce_end = fields.bytes(nonce_bytes.saturating_sub(8).max(13))?;
        let required = PROTOCOL_41 | SECURE_CONNECTION | PLUGIN_AUTH;
        (capabilities & required == required).then(|| Self {
            packet,
            capabilities_at,
            capabilities,
            nonce: [nonce_start, &nonce_end[..NONCE_BYTES - 8]].concat(),
            plugin: fields.string(),
        })
    }

    /// The greeting that the client gets.
    pub fn for_client(&self, offers_tls: bool) -> Vec<u8> {
        let capabilities = self.capabilities & !(WITHHELD | SSL) | if offers_tls { SSL } else { 0 };
        let bytes = capabilities.to_le_bytes();
        let mut packet = self.packet.to_vec();
        packet[self.capabilities_at..][..2].copy_from_slice(&bytes[..2]);
        packet[self.capabilities_at + 5..][..2].copy_from_slice(&bytes[2..]);
        packet
    }
}

/// What the node keeps of a client's response to the greeting: all but its credentials.
pub(super) struct Response<'a> {
    capabilities: u32,
    /// The packet size, the character set and MariaDB's further capabilities.
    settings: &'a [u8],
    pub database: &'a [u8],
    /// The connection's attributes, with their length.
    attributes: &'a [u8],
}

impl<'a> Response<'a> {
    pub fn parse(packet: &'a [u8]) -> Option<Self> {
        let mut fields = Fields(packet);
        let capabilities = fields.integer(4).filter(|flags| flags & PROTOCOL_41 != 0)?;
        let has = |flag: u32| capabilities & flag != 0;
        let settings = fields.bytes(FIXED_BYTES - 4)?;
        let _user = fields.string();
        let _proof = if has(PLUGIN_AUTH_LENENC_DATA | SECURE_CONNECTION) {
            fields.length_encoded_bytes()?
        } else {
            fields.string()
        };
        let database = if has(CONNECT_WITH_DB) {
            fields.string()
        } else {
            b""
        };
        if has(PLUGIN_AUTH) {
            fields.string();
        }
        let rest = fields.0;
        let attributes = fields.length_encoded_bytes().filter(|_| has(CONNECT_ATTRS));
        Some(Self {
            capabilities,
            settings,
            database,
            attributes: attributes.map_or(&[], |_| &rest[..rest.len() - fields.0.len()]),
        })
    }

    /// The first [`FIXED_BYTES`] of the response that the server gets.
    pub fn fixed_part(&self, uses_tls: bool) -> Vec<u8> {
        let optional = [
            (SSL, uses_tls),
            (CONNECT_WITH_DB, !self.database.is_empty()),
            (CONNECT_ATTRS, !self.attributes.is_empty()),
        ];
        let mut capabilities = self.capabilities & !(WITHHELD | PLUGIN_AUTH_LENENC_DATA)
            | SECURE_CONNECTION
            | PLUGIN_AUTH;
        for (flag, is_set) in optional {
            capabilities = capabilities & !flag | if is_set { flag } else { 0 };
        }
        [&capabilities.to_le_bytes(), self.settings].concat()
    }

    /// The response that the server gets. `proof` is a scramble, so one byte holds its length.
    pub fn for_server(&self, uses_tls: bool, user: &str, plugin: &str, proof: &[u8]) -> Vec<u8> {
        let mut packet = self.fixed_part(uses_tls);
        packet.extend([user.as_bytes(), &[0, proof.len() as u8], proof].concat());
        if !self.database.is_empty() {
            packet.extend([self.database, &[0]].concat());
        }
        packet.extend([plugin.as_bytes(), &[0], self.attributes].concat());
        packet
    }
}
