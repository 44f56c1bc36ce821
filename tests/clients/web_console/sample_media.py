"""Makes small media files that a browser can show."""
import io
import struct
import wave

# WebM is a tree of EBML elements. These are their IDs, under their names in the Matroska specification.
ELEMENT_IDS = {
    "EBML": "1a45dfa3", "DocType": "4282", "Segment": "18538067",
    "Info": "1549a966", "TimestampScale": "2ad7b1", "Duration": "4489",
    "Tracks": "1654ae6b", "TrackEntry": "ae", "TrackNumber": "d7", "TrackUID": "73c5", "TrackType": "83",
    "CodecID": "86", "DefaultDuration": "23e383", "Video": "e0", "PixelWidth": "b0", "PixelHeight": "ba",
    "Cluster": "1f43b675", "Timestamp": "e7", "SimpleBlock": "a3",
    "Cues": "1c53bb6b", "CuePoint": "bb", "CueTime": "b3", "CueTrackPositions": "b7", "CueTrack": "f7",
    "CueClusterPosition": "f1"}
KEYFRAME_OF_TRACK_1 = b"\x81\0\0\x80"  # This header of a block has the track, a time offset of 0, and flags.


def element(name, *parts):
    """Returns an EBML element. Every number takes eight bytes, so that sizes are known in advance."""
    body = b"".join(struct.pack(">Q", part) if isinstance(part, int) else part for part in parts)
    eight_byte_marker = 1 << 56
    return bytes.fromhex(ELEMENT_IDS[name]) + struct.pack(">Q", eight_byte_marker | len(body)) + body


def video(pictures, bytes_per_second):
    """Returns a WebM file that shows each lossy WebP picture of 300 by 150 pixels for a second."""
    info = element("Info",
                   element("TimestampScale", 10**6),  # in nanoseconds, so timestamps count milliseconds
                   element("Duration", struct.pack(">d", 1000 * len(pictures))))
    track = element("TrackEntry",
                    element("TrackNumber", 1),
                    element("TrackUID", 1),
                    element("TrackType", 1),  # video
                    element("CodecID", b"V_VP8"),
                    element("DefaultDuration", 10**9),  # in nanoseconds per frame
                    element("Video", element("PixelWidth", 300), element("PixelHeight", 150)))
    head = info + element("Tracks", track)

    clusters = []
    for second, picture in enumerate(pictures):
        # A lossy WebP picture has one VP8 frame, which follows the name and the size of its chunk.
        frame_start = picture.index(b"VP8 ") + 8
        frame = picture[frame_start:].ljust(bytes_per_second, b"\0")
        clusters.append(element("Cluster",
                                element("Timestamp", 1000 * second),
                                element("SimpleBlock", KEYFRAME_OF_TRACK_1, frame)))

    def cues(first_cluster_offset):
        """Returns the index with which a player seeks. Its size does not depend on the offset."""
        points = []
        offset = first_cluster_offset
        for second, cluster in enumerate(clusters):
            position = element("CueTrackPositions", element("CueTrack", 1),
                               element("CueClusterPosition", offset))
            points.append(element("CuePoint", element("CueTime", 1000 * second), position))
            offset += len(cluster)
        return element("Cues", *points)

    first_cluster_offset = len(head) + len(cues(0))
    segment = element("Segment", head, cues(first_cluster_offset), *clusters)
    return element("EBML", element("DocType", b"webm")) + segment


def silence(seconds):
    """Returns a WAV file."""
    samples_per_second = 8000
    bytes_per_sample = 2
    file = io.BytesIO()
    with wave.open(file, "wb") as sound:
        sound.setnchannels(1)
        sound.setsampwidth(bytes_per_sample)
        sound.setframerate(samples_per_second)
        sound.writeframes(bytes(bytes_per_sample * samples_per_second * seconds))
    return file.getvalue()


def document(text, padding):
    """Returns a PDF file with one page, and with `padding` bytes of white space."""
    content = f"BT /F 36 Tf 60 740 Td ({text}) Tj ET" + " " * padding
    objects = ["<</Type/Catalog/Pages 2 0 R>>", "<</Type/Pages/Count 1/Kids[3 0 R]>>",
               "<</Type/Page/Parent 2 0 R/MediaBox[0 0 595 842]/Contents 4 0 R"
               "/Resources<</Font<</F 5 0 R>>>>>>",
               f"<</Length {len(content)}>>stream\n{content}\nendstream",
               "<</Type/Font/Subtype/Type1/BaseFont/Helvetica>>"]

    body = "%PDF-1.4\n"
    table = "xref\n0 6\n0000000000 65535 f \n"  # The table has the offset of each object.
    for number, value in enumerate(objects, 1):
        table += f"{len(body):010} 00000 n \n"
        body += f"{number} 0 obj\n{value}\nendobj\n"
    return f"{body}{table}trailer<</Size 6/Root 1 0 R>>\nstartxref\n{len(body)}\n%%EOF\n".encode()
