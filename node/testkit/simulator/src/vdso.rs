//! Lets programs read the simulated clock without a system call. Three of four calls of a node would be such reads.
//!
//! Linux maps a small library into each process, the vDSO, whose functions read the real clock. The simulator
//! redirects them to code of its own, which it writes over the section headers at the end of that library. The new
//! `clock_gettime` copies from a table, which the simulator fills before it resumes a thread.

use std::{ffi::CStr, fs, io, sync::LazyLock};

use crate::ptrace::{Access, offset_in_vdso};

/// The ids of the clocks in the table.
pub(crate) const CLOCKS: std::ops::Range<i32> = 0..8;

/// One of so many reads is a system call all the same, so that time passes for a thread that waits in a loop.
pub(crate) const READS_PER_CALL: u8 = 32;

/// The table has a `timespec` for each clock, and is at the very end.
const TABLE_BYTES: u64 = 8 * 16;
/// Each function has so many bytes before the table, the first one last.
const FUNCTION_BYTES: u8 = 64;

/// The new functions. `counter` is the address of a byte that they may change.
#[rustfmt::skip]
fn functions(counter: u64) -> [(&'static CStr, Vec<u8>); 4] {
    // mov eax, NUMBER; syscall; ret
    let call = |number: i64| vec![0xb8, number as u8, 0, 0, 0, 0x0f, 0x05, 0xc3];
    let read_clock = [
        &[0x48, 0xb8][..], &counter.to_le_bytes(),            // mov rax, COUNTER
        &[0xfe, 0x00],                                        // inc byte [rax]
        &[0xf6, 0x00, READS_PER_CALL - 1],                    // test byte [rax], READS_PER_CALL - 1
        &[0x75, 8],                                           // jnz over the call
        &call(libc::SYS_clock_gettime),
        &[0x48, 0x8d, 0x05, FUNCTION_BYTES - 32, 0, 0, 0],    // lea rax, [table]; it ends at byte 32
        &[0x83, 0xe7, 0x07],                                  // and edi, 7
        &[0xc1, 0xe7, 0x04],                                  // shl edi, 4
        &[0x0f, 0x10, 0x04, 0x38],                            // movups xmm0, [rax + rdi]
        &[0x0f, 0x11, 0x06],                                  // movups [rsi], xmm0
        &[0x31, 0xc0, 0xc3],                                  // xor eax, eax; ret
    ];
    [
        (c"__vdso_clock_gettime", read_clock.concat()),
        (c"__vdso_gettimeofday", call(libc::SYS_gettimeofday)),
        (c"__vdso_time", call(libc::SYS_time)),
        // mov rax, -ENOSYS; ret. The caller then makes the system call.
        (c"__vdso_getrandom", vec![0x48, 0xc7, 0xc0, -libc::ENOSYS as u8, 0xff, 0xff, 0xff, 0xc3]),
    ]
}

/// The instruction `jmp` has this byte, and then a distance of four bytes from its end.
const JUMP: u8 = 0xe9;
const JUMP_BYTES: u64 = 5;

/// All processes have the same vDSO as the simulator.
static LENGTH: LazyLock<Option<u64>> = LazyLock::new(|| {
    let maps = fs::read_to_string("/proc/self/maps").ok()?;
    let (start, end) =
        maps.lines().find(|it| it.ends_with("[vdso]"))?.split_once(' ')?.0.split_once('-')?;
    Some(u64::from_str_radix(end, 16).ok()? - u64::from_str_radix(start, 16).ok()?)
});

/// Redirects the functions of the vDSO at this address. Returns the address of the table.
pub(crate) fn redirect(access: &Access, start: u64, counter: u64) -> io::Result<u64> {
    let table = start + LENGTH.ok_or_else(|| io::Error::other("there is no vDSO"))? - TABLE_BYTES;
    for (place, (name, code)) in (1..).zip(functions(counter)) {
        let Some(offset) = offset_in_vdso(name) else { continue };
        let entry = start + offset;
        let replacement = table - place * u64::from(FUNCTION_BYTES);
        let distance = (replacement - entry - JUMP_BYTES) as u32;
        access.write(replacement, &code)?;
        access.write(entry, &[&[JUMP][..], &distance.to_le_bytes()].concat())?;
    }
    Ok(table)
}
