package child

import (
	"os"
	"path/filepath"
	"strings"

	"github.com/gregorbroker/gregor/tools/cli/command"
)

// ClusterVariables returns the variables that lead a command to the temporary cluster: those that most applications,
// Node.js and Spring Boot read, and a client file for gregor's own commands. The properties are further lines of that file.
func (g *Guard) ClusterVariables(bootstrapServers string, properties ...string) ([]string, error) {
	file := filepath.Join(g.folder, "client.properties")
	text := "bootstrap.servers=" + bootstrapServers + "\n" + strings.Join(properties, "\n")
	return []string{
		"KAFKA_BOOTSTRAP_SERVERS=" + bootstrapServers,
		"KAFKA_BROKERS=" + bootstrapServers,
		"SPRING_KAFKA_BOOTSTRAP_SERVERS=" + bootstrapServers,
		command.RunConfigVariable + "=" + file,
	}, os.WriteFile(file, []byte(text), 0o600)
}
