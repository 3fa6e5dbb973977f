// Creates a database in the given folder. ops/rocksdb.sh links it with the prebuilt RocksDB, to
// see that the library works on this machine, and then reads the database's log.
#include <rocksdb/c.h>
#include <stdio.h>

int main(int count, char **arguments) {
  if (count != 2) return 2;
  char *error = NULL;
  rocksdb_options_t *options = rocksdb_options_create();
  rocksdb_options_set_create_if_missing(options, 1);
  rocksdb_options_set_compression(options, rocksdb_lz4_compression);
  rocksdb_t *database = rocksdb_open(options, arguments[1], &error);
  if (error != NULL) {
    fprintf(stderr, "%s\n", error);
    return 1;
  }
  rocksdb_close(database);
  return 0;
}
