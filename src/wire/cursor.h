/* cursor.h - reads and writes little-endian numbers and bytes in a buffer, with bounds checks.
 *
 * A reader's error is sticky: after the first read past the end, `bad` stays set and every read
 * returns 0.  So a decoder can read all its fields, and check for an error once.
 *
 * A writer asserts that it stays within its buffer, because encoders compute the size
 * beforehand, or let writer_encode measure it. */
#ifndef WIRE_CURSOR_H
#define WIRE_CURSOR_H

#include <base/blob.h>
#include <base/panic.h>
#include <base/slice.h>

#include <stdint.h>
#include <string.h>

struct reader {
    const unsigned char *at;
    size_t left;
    bool bad;
};

static inline struct reader reader_of(struct slice bytes)
{
    return (struct reader){ bytes.data, bytes.size, false };
}

/* Returns a pointer to the next `size` bytes in the reader's buffer.  If fewer bytes are left, sets
 * `bad` and returns NULL. */
static inline const unsigned char *read_bytes(struct reader *reader, size_t size)
{
    if (reader->bad || reader->left < size) {
        reader->bad = true;
        return NULL;
    }
    const unsigned char *bytes = reader->at;
    reader->left -= size;
    if (size > 0)
        reader->at += size;
    return bytes;
}

static inline struct slice read_slice(struct reader *reader, size_t size)
{
    const unsigned char *bytes = read_bytes(reader, size);
    return slice_of(bytes, bytes != NULL ? size : 0);
}

/* Reads a little-endian number of `size` bytes, at most 8. */
static inline uint64_t read_number(struct reader *reader, size_t size)
{
    const unsigned char *bytes = read_bytes(reader, size);
    return reader->bad ? 0 : little_endian_get(bytes, size);
}

static inline uint8_t read_u8(struct reader *reader)
{
    return (uint8_t)read_number(reader, 1);
}

static inline uint16_t read_u16(struct reader *reader)
{
    return (uint16_t)read_number(reader, 2);
}

static inline uint32_t read_u32(struct reader *reader)
{
    return (uint32_t)read_number(reader, 4);
}

static inline uint64_t read_u64(struct reader *reader)
{
    return read_number(reader, 8);
}

/* Skips `size` reserved bytes, at most 8.  Sets `bad` if one of them is not zero, because the input
 * then has a format that this program does not know. */
static inline void read_zeros(struct reader *reader, size_t size)
{
    if (read_number(reader, size) != 0)
        reader->bad = true;
}

/* Returns true if all reads have succeeded and have consumed the whole input. */
static inline bool reader_ended(const struct reader *reader)
{
    return !reader->bad && reader->left == 0;
}

struct writer {
    unsigned char *at; /* NULL while writer_encode measures. */
    size_t left;
};

static inline struct writer writer_of(unsigned char *out, size_t size)
{
    return (struct writer){ out, size };
}

static inline void write_number(struct writer *writer, uint64_t number, size_t size)
{
    ASSERT(writer->left >= size);
    writer->left -= size;
    if (writer->at == NULL)
        return;
    little_endian_put(writer->at, number, size);
    writer->at += size;
}

static inline void write_u8(struct writer *writer, uint8_t number)
{
    write_number(writer, number, 1);
}

static inline void write_u16(struct writer *writer, uint16_t number)
{
    write_number(writer, number, 2);
}

static inline void write_u32(struct writer *writer, uint32_t number)
{
    write_number(writer, number, 4);
}

static inline void write_u64(struct writer *writer, uint64_t number)
{
    write_number(writer, number, 8);
}

static inline void write_zeros(struct writer *writer, size_t size)
{
    write_number(writer, 0, size);
}

static inline void write_slice(struct writer *writer, struct slice bytes)
{
    ASSERT(writer->left >= bytes.size);
    writer->left -= bytes.size;
    if (writer->at != NULL)
        writer->at = slice_copy(writer->at, bytes);
}

/* Returns a new blob with the bytes that `write_all` writes for `arg`.  Calls it twice, first only
 * to measure the size, so it must have no side effects. */
static inline struct blob *writer_encode(void (*write_all)(struct writer *, const void *),
                                         const void *arg)
{
    struct writer writer = writer_of(NULL, SIZE_MAX);
    write_all(&writer, arg);
    struct blob *blob = blob_new(SIZE_MAX - writer.left);
    writer = writer_of(blob->data, blob->size);
    write_all(&writer, arg);
    ASSERT(writer.left == 0);
    return blob;
}

static inline unsigned flag_if(bool is_set, unsigned flag)
{
    return is_set ? flag : 0;
}

static inline bool read_bool(struct reader *reader)
{
    uint8_t byte = read_u8(reader);
    if (byte > 1)
        reader->bad = true;
    return byte == 1;
}

#endif
