//! Recognizes compressed files and archives by their first bytes. Their names are not reliable: the kubelet, for
//! example, compresses a log into a file that ends in `.tmp`.

use std::io;

use crate::files::watched::File;

/// The offset of the magic number in a tar header.
const TAR_MAGIC_OFFSET: usize = 257;
const TAR_MAGICS: [&[u8]; 2] = [b"ustar\x0000", b"ustar  \0"];

/// Returns true if the file is compressed or an archive.
pub(crate) fn is_compressed(file: &File) -> io::Result<bool> {
    let mut head = [0; TAR_MAGIC_OFFSET + 8];
    let length = file.fill(&mut head, 0)?;
    Ok(has_magic_number(&head[..length]))
}

/// Returns true if content with this beginning is compressed or an archive.
pub(crate) fn has_magic_number(head: &[u8]) -> bool {
    match head {
        // gzip
        [0x1f, 0x8b, 0x08, ..]
        // compress
        | [0x1f, 0x9d, 0x89..=0x90, ..]
        // bzip2
        | [b'B', b'Z', b'h', b'1'..=b'9', b'1', b'A', b'Y', b'&', b'S', b'Y', ..]
        // xz
        | [0xfd, b'7', b'z', b'X', b'Z', 0, ..]
        // lzma has no magic number; these are its default properties, and the unknown size that `xz` writes
        | [0x5d, 0, 0, _, _, 0xff, 0xff, 0xff, 0xff, ..]
        // lzip
        | [b'L', b'Z', b'I', b'P', 1, ..]
        // lzop
        | [0x89, b'L', b'Z', b'O', 0, ..]
        // Zstandard, and the skippable frame that `pzstd` starts with
        | [0x28, 0xb5, 0x2f, 0xfd, ..]
        | [0x50..=0x5f, 0x2a, 0x4d, 0x18, ..]
        // LZ4, current and legacy
        | [0x04, 0x22, 0x4d, 0x18, ..]
        | [0x02, 0x21, 0x4c, 0x18, ..]
        // zip
        | [b'P', b'K', 3, 4, ..]
        // 7-Zip
        | [b'7', b'z', 0xbc, 0xaf, 0x27, 0x1c, ..] => true,
        _ => head.get(TAR_MAGIC_OFFSET..TAR_MAGIC_OFFSET + 8).is_some_and(|magic| TAR_MAGICS.contains(&magic)),
    }
}
