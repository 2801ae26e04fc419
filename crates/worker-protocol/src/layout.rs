//! The memory layout of a worker. The node reads a worker's memory from outside, so these values are part of the
//! protocol and of every image. Changing one creates a new engine.

/// The page size, in bytes.
pub const PAGE: usize = 4096;

/// The first address of the region that a worker manages itself.
pub const REGION_START: usize = 0x1000_0000_0000;

/// The end of the 8 TiB region. The worker allocates nothing beyond it.
pub const REGION_END: usize = 0x1800_0000_0000;

/// The stack of V8's thread, with its thread-local storage at the top. The page below it is never mapped, so a native
/// stack overflow faults cleanly.
pub const STACK_START: usize = REGION_START + 0x10000;

/// The size of V8's thread stack. It covers V8's largest stack limit plus the native code that runs past V8's last
/// stack check: regular expressions, parsers and our own callbacks.
pub const STACK_BYTES: usize = 16 << 20;

/// The mapping table: a header of [`TABLE_HEADER_BYTES`], then entries of [`TABLE_ENTRY_BYTES`]. It lists neither
/// itself nor the stack.
pub const TABLE_START: usize = REGION_START + 0x1000_0000;

/// The size of the table header. It holds the entry count and the worker's capability bits as 64-bit integers, followed
/// by zeros or data that is private to the worker.
pub const TABLE_HEADER_BYTES: usize = 64;

/// The offset of the capability bits in the header. Any node can therefore read them from an engine's base image.
pub const CAPABILITIES_OFFSET: usize = 8;

/// Capability: the worker supports [`MapFile`](crate::StepKind::MapFile) and can run on file-backed memory. Whenever it
/// changes a mapping, it writes to the first page of its table, even if the contents stay the same. (Bit value 1 was a
/// weaker guarantee and is ignored.)
pub const MAPS_FILES: u64 = 2;

/// Capability: the worker accepts [`ORDER_TO_CONTINUE`](crate::ORDER_TO_CONTINUE), and signals mapping changes as described
/// for [`MAPS_FILES`].
pub const CONTINUES_IN_PLACE: u64 = 4;

/// Capability: the worker supports [`Receive`](crate::StepKind::Receive).
pub const RECEIVES_PAGES: u64 = 8;

/// File mappings are split into separate kernel mappings at multiples of this size, because a fork does not copy the
/// page tables of a mapping that was never written to.
pub const FILE_MAPPING_CHUNK_BYTES: usize = 4 << 20;

/// The size of a table entry: a mapping's start address, exclusive end address and `PROT_*` bits, as 64-bit integers.
pub const TABLE_ENTRY_BYTES: usize = 24;

/// Maximum number of table entries. This is a quarter of the kernel's default `vm.max_map_count` (65,530), because a
/// process that reaches the kernel's limit cannot even free memory.
pub const TABLE_ENTRIES_MAX: usize = 16_384;

/// The size of the table including its header, rounded up to whole pages.
pub const TABLE_BYTES: usize =
    (TABLE_HEADER_BYTES + TABLE_ENTRIES_MAX * TABLE_ENTRY_BYTES).next_multiple_of(PAGE);

/// The first address available for allocation.
pub const ARENA_START: usize = REGION_START + 0x2000_0000;

/// The temporary stack that a worker uses while it enters an image. The range is unmapped at all other times.
pub const ENTRY_STACK_START: usize = REGION_END + 0x10000;

/// The size of the temporary entry stack.
pub const ENTRY_STACK_BYTES: usize = 64 << 10;

const _: () = assert!(STACK_START + STACK_BYTES < TABLE_START);
const _: () = assert!(TABLE_START + TABLE_BYTES < ARENA_START);

/// The size of an entry in a launcher's table: a mapping's address, length, protection and file offset.
pub const LAUNCHER_ENTRY_BYTES: usize = 4 * size_of::<u64>();
/// The size of the table at the end of the section `.launcher`: the constants, the code, and an entry of zeros.
pub const LAUNCHER_TABLE_BYTES: usize = 3 * LAUNCHER_ENTRY_BYTES;
