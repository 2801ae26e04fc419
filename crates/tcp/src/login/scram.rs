//! The client's side of SCRAM-SHA-256 (RFC 5802 and 7677). That of `postgres-protocol` stops at 100,000 iterations,
//! but OWASP recommends 600,000.

use std::num::NonZeroU32;

use aws_lc_rs::{hmac, pbkdf2};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use sha2::{Digest as _, Sha256};

use super::LoginError;

/// The server chooses the cost of a login. This many iterations take a few seconds.
const ITERATIONS_MAX: u32 = 10_000_000;

/// An exchange that waits for the server's challenge.
pub(super) struct Exchange {
    password: Vec<u8>,
    nonce: String,
    /// The hash of the server's certificate, if the login is bound to the TLS connection.
    binding: Option<Vec<u8>>,
}

/// The client's answer to a challenge.
pub(super) struct Response {
    pub message: String,
    /// The last message of a server that knows the password.
    pub expected_proof: String,
}

impl Exchange {
    pub fn new(password: &str, binding: Option<Vec<u8>>) -> Self {
        let mut nonce = [0; 18];
        getrandom::fill(&mut nonce).expect("the kernel has random bytes");
        // PostgreSQL uses a password that cannot be normalized as it is.
        let password = stringprep::saslprep(password).unwrap_or(password.into());
        Self {
            password: password.as_bytes().to_vec(),
            nonce: BASE64_STANDARD.encode(nonce),
            binding,
        }
    }

    fn header(&self) -> &'static str {
        match self.binding {
            Some(_) => "p=tls-server-end-point,,",
            None => "n,,",
        }
    }

    /// PostgreSQL takes the user from the startup message.
    pub fn first_message(&self) -> String {
        format!("{}n=,r={}", self.header(), self.nonce)
    }

    /// Answers the challenge. This blocks while it derives the key.
    pub fn respond(&self, challenge: &[u8]) -> Result<Response, LoginError> {
        let malformed = || LoginError::malformed("the server's challenge");
        let challenge = str::from_utf8(challenge).map_err(|_| malformed())?;
        let (nonce, salt, iterations) = parse_challenge(challenge)
            .filter(|(nonce, ..)| nonce.starts_with(&self.nonce))
            .ok_or_else(malformed)?;
        if iterations.get() > ITERATIONS_MAX {
            return Err(LoginError::Failed(format!(
                "the password is stored with {iterations} iterations, and the node computes at most {ITERATIONS_MAX}; \
                 lower `scram_iterations` on the server, and set the password again"
            )));
        }
        let mut salted = [0; 32];
        pbkdf2::derive(
            pbkdf2::PBKDF2_HMAC_SHA256,
            iterations,
            &salt,
            &self.password,
            &mut salted,
        );

        let binding = [
            self.header().as_bytes(),
            self.binding.as_deref().unwrap_or_default(),
        ]
        .concat();
        let start = format!("c={},r={nonce}", BASE64_STANDARD.encode(binding));
        let transcript = format!("n=,r={},{challenge},{start}", self.nonce);
        let client_key = sign(&salted, "Client Key");
        let signature = sign(&Sha256::digest(&client_key), &transcript);
        let proof: Vec<u8> = client_key
            .iter()
            .zip(signature)
            .map(|(left, right)| left ^ right)
            .collect();
        let server_proof = sign(&sign(&salted, "Server Key"), &transcript);
        Ok(Response {
            message: format!("{start},p={}", BASE64_STANDARD.encode(proof)),
            expected_proof: format!("v={}", BASE64_STANDARD.encode(server_proof)),
        })
    }
}

/// The nonce, the salt and the number of iterations.
fn parse_challenge(challenge: &str) -> Option<(&str, Vec<u8>, NonZeroU32)> {
    let mut fields = challenge.split(',');
    let nonce = fields.next()?.strip_prefix("r=")?;
    let salt = BASE64_STANDARD
        .decode(fields.next()?.strip_prefix("s=")?)
        .ok()?;
    Some((
        nonce,
        salt,
        fields.next()?.strip_prefix("i=")?.parse().ok()?,
    ))
}

fn sign(key: &[u8], message: &str) -> Vec<u8> {
    let key = hmac::Key::new(hmac::HMAC_SHA256, key);
    hmac::sign(&key, message.as_bytes()).as_ref().to_vec()
}
