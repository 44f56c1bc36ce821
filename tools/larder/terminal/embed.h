/* Embeds a file of the source tree in the program. The Makefile must name the dependency. */
#ifndef LARDER_TOOLS_EMBED_H
#define LARDER_TOOLS_EMBED_H

/* Defines the array `name` as the NUL-terminated contents of the file. The assembler resolves the
 * path from the root of the source tree. */
#define EMBED(name, path)                                                                          \
    __asm__(".pushsection .rodata\n.globl " #name "\n" #name ":\n"                                 \
            ".incbin \"" path "\"\n.byte 0\n.popsection");                                         \
    extern const char(name)[]

#endif
