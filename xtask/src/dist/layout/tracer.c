// Preloaded into an x86-64 executable, records which of its functions are called.
//
// The file `functions` in the working directory lists their offsets in hexadecimal. Each gets a
// breakpoint, which removes itself and appends the offset to the file `calls`, as 8 bytes.

#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <link.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

constexpr unsigned char INT3 = 0xcc;

static unsigned char *base, *original;
static int calls;

static void on_breakpoint(int, siginfo_t *, void *context) {
    greg_t *next = &((ucontext_t *)context)->uc_mcontext.gregs[REG_RIP];
    *next -= 1;
    size_t offset = (unsigned char *)*next - base;
    base[offset] = original[offset];
    if (write(calls, &offset, sizeof offset) != sizeof offset) abort();
}

// Copies the code of the first object, which is the executable, and makes it writable.
static int open_code(struct dl_phdr_info *object, size_t, void *) {
    base = (unsigned char *)object->dlpi_addr;
    for (const Elf64_Phdr *segment = object->dlpi_phdr; segment < object->dlpi_phdr + object->dlpi_phnum; segment++) {
        if (segment->p_type != PT_LOAD || !(segment->p_flags & PF_X)) continue;
        size_t start = segment->p_vaddr - segment->p_vaddr % getpagesize();
        size_t end = segment->p_vaddr + segment->p_memsz;
        if (!(original = realloc(original, end))) err(1, "cannot copy the code");
        memcpy(original + start, base + start, end - start);
        if (mprotect(base + start, end - start, PROT_READ | PROT_WRITE | PROT_EXEC)) err(1, "cannot set breakpoints");
    }
    return 1;
}

[[gnu::constructor]] static void start() {
    unsetenv("LD_PRELOAD");
    FILE *functions = fopen("functions", "r");
    calls = open("calls", O_WRONLY | O_CREAT | O_TRUNC | O_APPEND | O_CLOEXEC, 0644);
    if (!functions || calls < 0) err(1, "cannot open the files of the trace");
    dl_iterate_phdr(open_code, nullptr);
    sigaction(SIGTRAP, &(struct sigaction){.sa_sigaction = on_breakpoint, .sa_flags = SA_SIGINFO}, nullptr);
    for (size_t offset; fscanf(functions, "%zx", &offset) == 1;) base[offset] = INT3;
    fclose(functions);
}
