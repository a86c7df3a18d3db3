package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"strings"
)

// floorProcess is the server of a floor. It is a process of its own, so that its CPU time can be measured.
type floorProcess struct {
	cmd   *exec.Cmd
	addr  string
	input io.Writer
}

// startFloor runs a mode of kbench that prints its address.
func startFloor(args ...string) (*floorProcess, error) {
	cmd := exec.Command(os.Args[0], args...)
	cmd.Stderr = os.Stderr
	in, errIn := cmd.StdinPipe()
	out, errOut := cmd.StdoutPipe()
	if err := errors.Join(errIn, errOut, cmd.Start()); err != nil {
		return nil, err
	}
	addr, err := bufio.NewReader(out).ReadString('\n')
	p := &floorProcess{cmd, strings.TrimSpace(addr), in}
	if err != nil {
		p.stop()
		return nil, err
	}
	return p, nil
}

func (p *floorProcess) stop() { _, _ = p.cmd.Process.Kill(), p.cmd.Wait() }

// closeWithParent closes the listener of a floorProcess when its parent has ended.
func closeWithParent(l net.Listener) {
	_, _ = io.Copy(io.Discard, os.Stdin)
	l.Close()
}

// serveEach runs a goroutine for each connection.
func serveEach(l net.Listener, serve func(net.Conn) error) error {
	for {
		c, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer c.Close()
			if err := serve(c); !errors.Is(err, io.EOF) {
				fmt.Fprintln(os.Stderr, "kbench:", err)
			}
		}()
	}
}
