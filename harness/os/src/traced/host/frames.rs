//! Names the functions that a stopped thread is in, from the tables of its program and its libraries.

use std::fs;
use std::ops::Range;
use std::path::Path;

use framehop::x86_64::{CacheX86_64, UnwindRegsX86_64, UnwinderX86_64};
use framehop::{ExplicitModuleSectionInfo, FrameAddress, Module};
use object::read::elf::ElfFile64;
use object::{Object as _, ObjectSection as _, ObjectSegment as _, ObjectSymbol as _};

use super::Tracee;

/// A mapped program or library.
struct Image {
    name: String,
    addresses: Range<u64>,
    bytes: Vec<u8>,
}

struct Mapping {
    addresses: Range<u64>,
    /// Within its file.
    offset: u64,
    /// As the program sees it. It is empty for plain memory.
    path: String,
}

/// The innermost functions. Where a file has no symbol, a frame has only the address that `addr2line` takes.
pub(crate) fn frames_of(tracee: Tracee) -> Vec<String> {
    let registers = tracee.registers();
    let mappings = mappings(tracee);
    let mut unwinder = UnwinderX86_64::<Vec<u8>>::new();
    let mut cache: CacheX86_64 = CacheX86_64::new();
    let mut state = UnwindRegsX86_64::new(registers.rip, registers.rsp, registers.rbp);
    let mut read = |address| tracee.memory().read(address).map_err(drop);

    let mut images: Vec<Image> = Vec::new();
    let mut frames = Vec::new();
    let mut place = FrameAddress::from_instruction_pointer(registers.rip);
    for _ in 0..FRAMES_MAX {
        let address = place.address_for_lookup();
        // A program has hundreds of libraries, so only those on the stack are read.
        if !images.iter().any(|it| it.addresses.contains(&address))
            && let Some(image) = Image::at(tracee, &mappings, address)
        {
            image.module().into_iter().for_each(|module| unwinder.add_module(module));
            images.push(image);
        }
        frames.extend(
            images.iter().find(|it| it.addresses.contains(&address)).and_then(|it| it.describe(address)),
        );

        let caller = unwinder.unwind_frame(place, &mut state, &mut cache, &mut read);
        let Some(caller) = caller.ok().flatten() else {
            break;
        };
        place = caller;
    }
    frames
}

impl Image {
    fn at(tracee: Tracee, mappings: &[Mapping], address: u64) -> Option<Self> {
        let path =
            &mappings.iter().find(|it| it.addresses.contains(&address) && it.path.starts_with('/'))?.path;
        let own = || mappings.iter().filter(|it| it.path == *path);
        let file = format!("/proc/{}/root{path}", tracee.0);
        // A program can map one page of a huge file, or put a pipe in its place.
        fs::metadata(&file).ok().filter(|it| it.is_file() && it.len() <= IMAGE_BYTES_MAX)?;
        Some(Self {
            name: Path::new(path).file_name()?.to_string_lossy().into_owned(),
            addresses: own().find(|it| it.offset == 0)?.addresses.start..own().next_back()?.addresses.end,
            bytes: fs::read(file).ok()?,
        })
    }

    /// The file, and the address that it names for its first byte.
    fn parse(&self) -> Option<(ElfFile64<'_>, u64)> {
        let file = ElfFile64::parse(&*self.bytes).ok()?;
        let base = file.segments().next()?.address();
        Some((file, base))
    }

    fn module(&self) -> Option<Module<Vec<u8>>> {
        let (file, base_svma) = self.parse()?;
        let place = |name| file.section_by_name(name).and_then(|it| span(it.address(), it.size()));
        let data = |name| file.section_by_name(name)?.data().ok().map(<[u8]>::to_vec);
        let sections = ExplicitModuleSectionInfo {
            base_svma,
            text_svma: place(".text"),
            got_svma: place(".got"),
            eh_frame_svma: place(".eh_frame"),
            eh_frame: data(".eh_frame"),
            eh_frame_hdr_svma: place(".eh_frame_hdr"),
            eh_frame_hdr: data(".eh_frame_hdr"),
            ..ExplicitModuleSectionInfo::default()
        };
        Some(Module::new(self.name.clone(), self.addresses.clone(), self.addresses.start, sections))
    }

    fn describe(&self, address: u64) -> Option<String> {
        let (file, base) = self.parse()?;
        let own = base.checked_add(address - self.addresses.start)?;
        let mut symbols = file.symbols().chain(file.dynamic_symbols());
        let symbol = symbols.find(|it| span(it.address(), it.size()).is_some_and(|it| it.contains(&own)));
        Some(match symbol.and_then(|it| it.name().ok()) {
            Some(function) => format!("{function} of {}", self.name),
            None => format!("{own:#x} of {}", self.name),
        })
    }
}

/// The program has made the file, so its numbers can be any.
fn span(start: u64, size: u64) -> Option<Range<u64>> {
    Some(start..start.checked_add(size)?)
}

/// In the order of their addresses: see proc_pid_maps(5). A thread that is gone has none.
fn mappings(tracee: Tracee) -> Vec<Mapping> {
    let text = fs::read(format!("/proc/{}/maps", tracee.0)).unwrap_or_default();
    let parse = |line: &str| {
        let [addresses, _access, offset, _device, _inode, path] = *Vec::from_iter(line.splitn(6, ' ')) else {
            return None;
        };
        let number = |text| u64::from_str_radix(text, 16).ok();
        let (start, end) = addresses.split_once('-')?;
        Some(Mapping {
            addresses: number(start)?..number(end)?,
            offset: number(offset)?,
            path: path.trim_start().to_owned(),
        })
    };
    String::from_utf8_lossy(&text).lines().filter_map(parse).collect()
}

/// A program has no list of frames to hide, so it gets more of them than a linked service.
const FRAMES_MAX: usize = 10;
/// Above the size of a large server with its debug information.
const IMAGE_BYTES_MAX: u64 = 1 << 30;
