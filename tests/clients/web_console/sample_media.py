"""Makes small media files that a browser can show."""
import io
import struct
import wave


def element(tag, *parts):
    """Returns an EBML element. Every number takes eight bytes, so that sizes are known in advance."""
    body = b"".join(struct.pack(">Q", part) if isinstance(part, int) else part for part in parts)
    return bytes.fromhex(tag) + struct.pack(">Q", 1 << 56 | len(body)) + body


def video(pictures, bytes_per_second):
    """Returns a WebM file that shows each lossy WebP picture of 300 by 150 pixels for a second."""
    info = element("1549a966", element("2ad7b1", 10**6),
                   element("4489", struct.pack(">d", 1000 * len(pictures))))
    track = element("ae", element("d7", 1), element("73c5", 1), element("83", 1), element("86", b"V_VP8"),
                    element("23e383", 10**9), element("e0", element("b0", 300), element("ba", 150)))
    head = info + element("1654ae6b", track)

    clusters = []
    for second, picture in enumerate(pictures):
        frame = picture[picture.index(b"VP8 ") + 8:].ljust(bytes_per_second, b"\0")
        clusters.append(element("1f43b675", element("e7", 1000 * second),
                                element("a3", b"\x81\0\0\x80", frame)))

    def cues(start):
        points = [element("bb", element("b3", 1000 * second),
                          element("b7", element("f7", 1), element("f1", start + second * len(cluster))))
                  for second, cluster in enumerate(clusters)]
        return element("1c53bb6b", *points)

    segment = element("18538067", head, cues(len(head + cues(0))), *clusters)
    return element("1a45dfa3", element("4282", b"webm")) + segment


def silence(seconds):
    """Returns a WAV file."""
    file = io.BytesIO()
    with wave.open(file, "wb") as sound:
        sound.setparams((1, 2, 8000, 0, "NONE", ""))
        sound.writeframes(bytes(16000 * seconds))
    return file.getvalue()


def document(text, padding):
    """Returns a PDF file with one page, and with `padding` bytes of white space."""
    content = f"BT /F 36 Tf 60 740 Td ({text}) Tj ET" + " " * padding
    objects = ["<</Type/Catalog/Pages 2 0 R>>", "<</Type/Pages/Count 1/Kids[3 0 R]>>",
               "<</Type/Page/Parent 2 0 R/MediaBox[0 0 595 842]/Contents 4 0 R"
               "/Resources<</Font<</F 5 0 R>>>>>>",
               f"<</Length {len(content)}>>stream\n{content}\nendstream",
               "<</Type/Font/Subtype/Type1/BaseFont/Helvetica>>"]

    body, table = "%PDF-1.4\n", "xref\n0 6\n0000000000 65535 f \n"
    for number, value in enumerate(objects, 1):
        table += f"{len(body):010} 00000 n \n"
        body += f"{number} 0 obj\n{value}\nendobj\n"
    return f"{body}{table}trailer<</Size 6/Root 1 0 R>>\nstartxref\n{len(body)}\n%%EOF\n".encode()
