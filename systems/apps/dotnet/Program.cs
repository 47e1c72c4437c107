// A key-value server on ASP.NET Core. `PUT /KEY` appends the value to a log and syncs it, and `GET /KEY` returns it.

using System.Text;

var values = new Dictionary<string, string>();
var log = new FileStream("/data/log", FileMode.OpenOrCreate, FileAccess.ReadWrite, FileShare.None, bufferSize: 0);
Recover();

var app = WebApplication.CreateBuilder(args).Build();
app.MapGet("/{key}", (string key) =>
{
    lock (values)
    {
        return values.TryGetValue(key, out var value) ? Results.Text(value) : Results.NotFound();
    }
});
app.MapPut("/{key}", async (string key, HttpRequest request) =>
{
    var value = await new StreamReader(request.Body).ReadToEndAsync();
    lock (values)
    {
        log.Write(Encoding.ASCII.GetBytes($"{key} {value}\n"));
        log.Flush(flushToDisk: true);
        values[key] = value;
    }
});
app.Run();

// Reads the log, and cuts off what a power loss has left of its last record.
void Recover()
{
    var bytes = new byte[log.Length];
    log.ReadExactly(bytes);
    var text = Encoding.ASCII.GetString(bytes).Split('\0')[0];
    text = text[..(text.LastIndexOf('\n') + 1)];
    foreach (var record in text.Split('\n', StringSplitOptions.RemoveEmptyEntries))
    {
        var fields = record.Split(' ');
        values[fields[0]] = fields[1];
    }
    log.SetLength(text.Length);
    // After a kill, the last record may be only in the page cache, and clients are about to read it.
    log.Flush(flushToDisk: true);
}
