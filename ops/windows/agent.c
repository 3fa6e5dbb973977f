// A scripted agent: the Windows process that runs hooks through cmd.exe.
//
// It runs each input line as a command. Like a real agent, it reads the command's output until the
// pipe closes. With arguments, it plays `codex queue`, and records them in queued.txt.

#include <stdio.h>
#include <string.h>

int main(int count, char **arguments) {
  if (count > 1) {
    FILE *queued = fopen("queued.txt", "a");
    if (!queued) return 1;
    for (int index = 1; index < count; index++) fprintf(queued, "%s ", arguments[index]);
    return fclose(queued);
  }
  char line[4096];
  while (fgets(line, sizeof line, stdin)) {
    line[strcspn(line, "\n")] = 0;
    FILE *output = _popen(line, "r");
    if (!output) return 1;
    while (fgetc(output) != EOF) {}
    printf("%d\n", _pclose(output));
    fflush(stdout);
  }
  return 0;
}
