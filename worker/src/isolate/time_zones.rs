//! Gives `Date`, `Intl` and `Temporal` the time zone rules that `worker/build/time_zones.rs` has prepared.

/// ICU requires this alignment.
#[repr(C, align(16))]
struct Aligned<Bytes: ?Sized>(Bytes);

static PACKAGE: &Aligned<[u8]> =
    &Aligned(*include_bytes!(concat!(env!("OUT_DIR"), "/time_zones.dat")));

/// Must precede ICU's first use. ICU then looks in this package before the one that is linked into V8.
pub fn install() {
    v8::icu::set_common_data_78(&PACKAGE.0).expect("a valid ICU data package");
}
