//! Versions and version specifiers (PEP 440). Local labels such as `+cpu` are ignored.

const SEPARATORS: [char; 3] = ['.', '-', '_'];

/// A package version. The order of the fields gives the order of versions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Version {
    epoch: u64,
    /// Without trailing zeros.
    release: Vec<u64>,
    phase: Phase,
    post: Option<u64>,
    /// `u64::MAX` unless this is a development release.
    dev: u64,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Phase {
    Development,
    Alpha(u64),
    Beta(u64),
    Candidate(u64),
    Final,
}

impl Version {
    pub fn parse(text: &str) -> Option<Self> {
        Self::parse_with_length(text).map(|(version, _)| version)
    }

    /// Also returns how many release numbers were written, which `~=` and `.*` depend on.
    fn parse_with_length(text: &str) -> Option<(Self, usize)> {
        let text = text.trim().to_ascii_lowercase();
        let public = text.strip_prefix('v').unwrap_or(&text).split('+').next()?;
        let (epoch, mut rest) = public.split_once('!').unwrap_or(("0", public));
        let mut release = vec![take_number(&mut rest, "")?];
        while let Some(number) = take_number(&mut rest, ".") {
            release.push(number);
        }
        let length = release.len();
        while release.last() == Some(&0) {
            release.pop();
        }
        let pre = take_suffix(&mut rest, &["alpha", "a"])
            .map(Phase::Alpha)
            .or_else(|| take_suffix(&mut rest, &["beta", "b"]).map(Phase::Beta))
            .or_else(|| {
                take_suffix(&mut rest, &["preview", "pre", "rc", "c"]).map(Phase::Candidate)
            });
        let post =
            take_number(&mut rest, "-").or_else(|| take_suffix(&mut rest, &["post", "rev", "r"]));
        let dev = take_suffix(&mut rest, &["dev"]);
        let phase = match (pre, post, dev) {
            (Some(phase), _, _) => phase,
            (None, None, Some(_)) => Phase::Development,
            _ => Phase::Final,
        };
        let version = Self {
            epoch: epoch.parse().ok()?,
            release,
            phase,
            post,
            dev: dev.unwrap_or(u64::MAX),
        };
        rest.is_empty().then_some((version, length))
    }

    pub fn is_prerelease(&self) -> bool {
        self.phase != Phase::Final || self.dev != u64::MAX
    }

    /// Returns one of the release numbers; 0 is the major version.
    pub fn number(&self, position: usize) -> u64 {
        self.release.get(position).copied().unwrap_or(0)
    }

    /// Whether this matches comma-separated specifiers such as `>=1.2, !=1.3.*`. Returns `None` if one is invalid.
    pub fn satisfies(&self, specifiers: &str) -> Option<bool> {
        specifiers
            .split(',')
            .map(str::trim)
            .filter(|specifier| !specifier.is_empty())
            .try_fold(true, |all, specifier| {
                Some(self.satisfies_one(specifier)? && all)
            })
    }

    fn satisfies_one(&self, specifier: &str) -> Option<bool> {
        let operand = specifier.trim_start_matches(['<', '>', '=', '!', '~']);
        let operator = specifier.strip_suffix(operand)?;
        let prefix = operand.strip_suffix(".*");
        let (bound, length) = Self::parse_with_length(prefix.unwrap_or(operand))?;
        let shares = |count: usize| {
            self.epoch == bound.epoch && (0..count).all(|at| self.number(at) == bound.number(at))
        };
        let is_equal = if prefix.is_some() {
            shares(length)
        } else {
            *self == bound
        };
        let is_same_release = self.epoch == bound.epoch && self.release == bound.release;
        let is_its_prerelease = is_same_release && self.is_prerelease() && !bound.is_prerelease();
        let is_its_postrelease = is_same_release
            && self.phase == bound.phase
            && self.post.is_some()
            && bound.post.is_none();
        Some(match operator {
            "==" | "===" => is_equal,
            "!=" => !is_equal,
            "<=" => *self <= bound,
            ">=" => *self >= bound,
            "<" => *self < bound && !is_its_prerelease,
            ">" => *self > bound && !is_its_postrelease,
            "~=" if length > 1 => *self >= bound && shares(length - 1),
            _ => return None,
        })
    }
}

/// Consumes `prefix` and a number, or nothing.
fn take_number(rest: &mut &str, prefix: &str) -> Option<u64> {
    let text = rest.strip_prefix(prefix)?;
    let (digits, after) = text.split_at(text.bytes().take_while(u8::is_ascii_digit).count());
    let number = digits.parse().ok()?;
    *rest = after;
    Some(number)
}

/// Consumes a suffix such as `.post2`, whose separators and number are optional.
fn take_suffix(rest: &mut &str, spellings: &[&str]) -> Option<u64> {
    let text = rest.strip_prefix(SEPARATORS).unwrap_or(*rest);
    *rest = spellings.iter().find_map(|word| text.strip_prefix(word))?;
    let number = ["", ".", "-", "_"]
        .into_iter()
        .find_map(|separator| take_number(rest, separator));
    Some(number.unwrap_or(0))
}
