/* replay.c - the main function of a fuzz target without a fuzzer.  It runs the files named, or else
 * the corpus: for the program fuzz_NAME the archive NAME.tar and the regressions in the folder
 * NAME, both in $top_srcdir/tests/fuzz/corpus. */
#include "tests/fuzz/fuzz.h"
#include "tests/support/test.h"

#include <glob.h>
#include <unistd.h>

/* A ustar archive has a header block before each file, and ends with a block of zeros. */
enum { TAR_BLOCK = 512, TAR_SIZE_AT = 124, TAR_MAGIC_AT = 257 };

static uint8_t bytes[4 * 1024 * 1024];

static FILE *open_input(const char *path)
{
    FILE *file = fopen(path, "rb");
    if (file == NULL) {
        fprintf(stderr, "cannot read %s\n", path);
        exit(EXIT_FAILURE);
    }
    return file;
}

static void replay(const char *path, const char *member, size_t size)
{
    printf("%s %.100s\n", path, member); /* the last line is the one that failed */
    fflush(stdout);
    unsigned char *exact = fuzz_copy(slice_of(bytes, size));
    alarm(HANG_MS / 1000);
    LLVMFuzzerTestOneInput(exact, size);
    free(exact);
}

static size_t replay_files(char **paths, size_t n)
{
    for (size_t i = 0; i < n; i++) {
        FILE *file = open_input(paths[i]);
        replay(paths[i], "", fread(bytes, 1, sizeof bytes, file));
        fclose(file);
    }
    return n;
}

static size_t replay_archive(const char *path)
{
    FILE *file = open_input(path);
    char header[TAR_BLOCK + 1] = "";
    size_t n = 0;
    for (;; n++) {
        FUZZ_MUST(fread(header, 1, TAR_BLOCK, file) == TAR_BLOCK);
        if (header[0] == '\0')
            break;
        FUZZ_MUST(memcmp(header + TAR_MAGIC_AT, "ustar", 5) == 0);
        size_t size = strtoul(header + TAR_SIZE_AT, NULL, 8);
        size_t blocks = (size + TAR_BLOCK - 1) / TAR_BLOCK;
        FUZZ_MUST(size <= sizeof bytes && fread(bytes, TAR_BLOCK, blocks, file) == blocks);
        replay(path, header, size);
    }
    fclose(file);
    return n;
}

static size_t replay_corpus(const char *program)
{
    const char *slash = strrchr(program, '/'), *top = getenv("top_srcdir");
    const char *name = slash != NULL ? slash + 1 : program;
    name += strncmp(name, "lt-", 3) == 0 ? 3 : 0; /* Libtool's wrapper */
    name += strncmp(name, "fuzz_", 5) == 0 ? 5 : 0;
    char corpus[2048], path[4096];
    glob_t regressions;
    snprintf(corpus, sizeof corpus, "%s/tests/fuzz/corpus/%s", top != NULL ? top : ".", name);
    snprintf(path, sizeof path, "%s.tar", corpus);
    size_t n = replay_archive(path);
    snprintf(path, sizeof path, "%s/*", corpus);
    if (glob(path, 0, NULL, &regressions) == 0) {
        n += replay_files(regressions.gl_pathv, regressions.gl_pathc);
        globfree(&regressions);
    }
    return n;
}

int main(int argc, char **argv)
{
    static const uint8_t nothing[1];
    LLVMFuzzerTestOneInput(nothing, 0);
    size_t n = argc > 1 ? replay_files(argv + 1, (size_t)argc - 1) : replay_corpus(argv[0]);
    printf("%zu inputs\n", n);
    return n > 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
