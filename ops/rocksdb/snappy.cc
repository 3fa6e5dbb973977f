// Snappy from the source in librocksdb-sys, for the prebuilt RocksDB. That library calls an
// overload which only later versions of Snappy have.
#include <snappy/snappy-sinksource.cc>
#include <snappy/snappy.cc>

namespace snappy {
size_t Compress(Source *source, Sink *sink) { return Compress(source, sink, CompressionOptions{}); }
}  // namespace snappy
